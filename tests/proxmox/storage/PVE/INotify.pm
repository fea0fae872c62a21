# SPDX-License-Identifier: MIT
package PVE::INotify;

use v5.36;

use POSIX qw(uname);

sub nodename () {
    return (uname())[1];
}

1;
