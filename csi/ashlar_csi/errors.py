# SPDX-License-Identifier: MIT
"""Failures that reach the caller as a gRPC status. Kubernetes shows the message in an event."""
import grpc

Code = grpc.StatusCode


class Failure(Exception):
    def __init__(self, code: grpc.StatusCode, message: str) -> None:
        super().__init__(message)
        self.code = code


def invalid(message: str) -> Failure:
    return Failure(Code.INVALID_ARGUMENT, message)


def require(**fields: object) -> None:
    for name, value in fields.items():
        if not value:
            raise invalid(f"the request has no {name}")
