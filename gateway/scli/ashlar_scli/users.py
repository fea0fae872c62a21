# SPDX-License-Identifier: MIT
"""Sessions, users and remote syslog."""
import contextlib
import getpass
import secrets
import socket
import sys

from .client import Failure, Object, Refusal
from .command import Command, verb

USER = "username= user_id= "


def passwords(c: Command, option: str) -> list[str]:
    """The password as `ashlar` reads it, then the forms in which earlier releases stored the same line."""
    if option in c:
        return [c[option]]
    if sys.stdin.isatty():
        return [getpass.getpass(f"Enter {option.replace('_', ' ')}: ")]
    try:
        line = sys.stdin.buffer.readline().decode().rstrip("\n")
    except UnicodeDecodeError as error:
        raise Failure("The password is not UTF-8; change it with `ashlar user passwd`") from error
    bare = line.partition("\r")[0]
    return list(dict.fromkeys([bare.removeprefix("\ufeff"), bare, line]))


def start_session(c: Command, path: str, key: str, candidates: list[str], **body: str) -> Object:
    for candidate in candidates[:-1]:
        with contextlib.suppress(Refusal):
            return c.api.start_session(path, **body, **{key: candidate})
    return c.api.start_session(path, **body, **{key: candidates[-1]})


@verb("username= password=")
def login(c: Command) -> None:
    session = start_session(c, "/ashlar/login", "password", passwords(c, "password"), username=c["username"])
    print(f"Logged in. User role is {session['role']}. System ID is {session['systemId']}")
    if session["passwordChangeRequired"]:
        print("The password is temporary; change it with --set_password")


@verb()
def logout(c: Command) -> None:
    c.api.logout()
    print("Logged out")


@verb("old_password= new_password=")
def set_password(c: Command) -> None:
    start_session(c, "/api/instances/User/action/setPassword", "oldPassword", passwords(c, "old_password"),
                  newPassword=passwords(c, "new_password")[0])
    print("Password changed successfully")


def find_user(c: Command) -> Object:
    if c.one_of("username", "user_id") == "user_id":
        return c.api.get("User", c["user_id"].removeprefix("0x"))
    for user in c.api.all("User", name=c["username"]):
        return user
    raise Refusal("Could not find the user")


@verb("username= user_role=")
def add_user(c: Command) -> None:
    temporary = secrets.token_hex(8)
    ident = c.api.create("User", name=c["username"], userRole=c["user_role"], password=temporary,
                         passwordChangeRequired=True)
    print(f"Successfully created user {c['username']}. Object ID {ident}. The temporary password is '{temporary}'")


@verb(USER)
def reset_password(c: Command) -> None:
    temporary = secrets.token_hex(8)
    c.api.act("User", find_user(c)["id"], "resetPassword", password=temporary, passwordChangeRequired=True)
    print(f"Successfully reset the password. The temporary password is '{temporary}'")


@verb(USER + "user_role=")
def modify_user(c: Command) -> None:
    c.api.act("User", find_user(c)["id"], "setUserRole", userRole=c["user_role"])
    print("Successfully modified the user")


@verb(USER)
def delete_user(c: Command) -> None:
    c.api.act("User", find_user(c)["id"], "removeUser")
    print("Successfully deleted the user")


def print_users(users: list[Object]) -> None:
    print(f"{'ID':18}{'Role':15}{'Need-New-Pass':15}User Name\n{'-' * 60}")
    for user in users:
        temporary = "Yes" if user["passwordChangeRequired"] else "No"
        print(f"{user['id']:18}{user['userRole']:15}{temporary:15}{user['name']}")


@verb(USER)
def query_user(c: Command) -> None:
    print_users([find_user(c)])


@verb()
def query_users(c: Command) -> None:
    print(f"System has {len(c.api.all('User'))} users")
    print_users(c.api.all("User"))


def syslog_ips(c: Command) -> list[str]:
    return [str(socket.getaddrinfo(host, None)[0][4][0]) for host in c["remote_syslog_server_ip"].split(",")]


@verb("remote_syslog_server_ip= remote_syslog_server_port= syslog_facility=")
def start_remote_syslog(c: Command) -> None:
    for ip in syslog_ips(c):
        c.api.system_action("startRemoteSyslog", ip=ip, port=c.get("remote_syslog_server_port"),
                            facility=c.get("syslog_facility"))
    print("Successfully started remote syslog")


@verb("remote_syslog_server_ip=")
def stop_remote_syslog(c: Command) -> None:
    ips = syslog_ips(c)
    servers = [server for server in c.api.system_action("queryRemoteSyslog")["servers"] if server["ip"] in ips]
    for server in servers:
        c.api.system_action("stopRemoteSyslog", **server)
    print("Successfully stopped remote syslog")


@verb()
def query_remote_syslog(c: Command) -> None:
    servers = c.api.system_action("queryRemoteSyslog")["servers"]
    print(f"There are {len(servers)} clients configured:")
    for number, server in enumerate(servers):
        print(f"[{number}] Host: {server['ip']} Port: {server['port']} Facility: {server['facility']}")
