# SPDX-License-Identifier: MIT
package PVE::INotify;

use v5.36;

use POSIX qw(uname);

sub nodename () {
    return $ENV{PVE_TEST_NODE} // (uname())[1];
}

1;
