# SPDX-License-Identifier: MIT
"""The exceptions that do not depend on the OpenAPI document. The module `problems` has one for each error code."""
from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar


class AshlarError(Exception):
    """`code` is stable and meant for programs; the message is for people."""

    code: str


class ApiError(AshlarError):
    """A gateway's refusal. A code that is newer than this package raises this class itself."""

    _by_code: ClassVar[dict[str, type[ApiError]]] = {}

    def __init__(self, problem: Mapping[str, Any]) -> None:
        super().__init__(problem)
        self.problem = problem
        self.code = problem["code"]
        self.status: int = problem["status"]
        self.detail: str = problem.get("detail", "")
        self.field: str | None = problem.get("field")

    def __init_subclass__(cls) -> None:
        ApiError._by_code.setdefault(cls.code, cls)

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"

    @staticmethod
    def of(problem: Mapping[str, Any]) -> ApiError:
        return ApiError._by_code.get(problem["code"], ApiError)(problem)


class UnreachableError(AshlarError):
    """No gateway served the request in time. Nothing was changed."""

    code = "unreachable"


class CertificateError(UnreachableError):
    """No gateway has a certificate that is trusted for its address."""

    code = "certificate"


class OutcomeUnknownError(AshlarError):
    """The change may have been applied, or may yet be. If there is an `idempotency_key`, repeat the call with it."""

    code = "outcome_unknown"

    def __init__(self, message: str, idempotency_key: str | None = None) -> None:
        super().__init__(message)
        self.idempotency_key = idempotency_key


class ProtocolError(AshlarError):
    """The server's response is not that of the native API."""

    code = "protocol"


class OperationError(AshlarError):
    """`operation` is the last state that was read."""

    def __init__(self, operation: Mapping[str, Any]) -> None:
        super().__init__(operation)
        self.operation = operation

    def __str__(self) -> str:
        return f"operation {self.operation['id']}: {self.operation['state']}: {self.operation['detail']}"


class OperationFailedError(OperationError):
    code = "operation_failed"


class OperationTimeoutError(OperationError):
    """The operation continues."""

    code = "operation_timeout"
