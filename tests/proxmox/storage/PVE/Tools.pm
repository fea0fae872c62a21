# SPDX-License-Identifier: MIT
package PVE::Tools;

use v5.36;

use Exporter qw(import);
use File::Temp;
use IPC::Open3 qw(open3);

our @EXPORT_OK = qw(run_command);

sub run_command ($argv, %options) {
    my $errors = File::Temp->new();
    my $pid = open3(my $in, my $out, '>&' . fileno($errors), @$argv);
    my @lines = <$out>;

    waitpid($pid, 0);
    my $status = $? >> 8;
    seek($errors, 0, 0);
    $options{outfunc}->(s/\n//r) for @lines;
    $options{errfunc} ? $options{errfunc}->(s/\n//r) : warn $_ for <$errors>;
    die "@$argv failed with status $status\n" if $status && !$options{noerr};
    return $status;
}

1;
