# SPDX-License-Identifier: MIT
# Runs the ashlar command for a Proxmox VE storage. $scfg is the storage's section of storage.cfg.
package Ashlar::PVE::Cli;

use v5.36;

use Exporter qw(import);
use JSON qw(decode_json);
use PVE::Tools qw(run_command);

our @EXPORT_OK = qw(ashlar ashlar_retry exactly untaint);

# Returns the parsed reply, which has the member "error" on failure.
my sub call ($scfg, @args) {
    my @mdm = $scfg->{'ashlar-mdm'} ? ('--mdm', $scfg->{'ashlar-mdm'}) : ();
    my ($out, $err) = ('', '');
    my $status = run_command(
        ['ashlar', (map { untaint($_) } @args, @mdm), '--json'],
        outfunc => sub ($line) { $out .= "$line\n" },
        errfunc => sub ($line) { $err .= "$line\n" },
        noerr => 1,
    );
    my $reply = eval { decode_json($out) };

    return $reply if $reply && (!$status || $reply->{error});
    chomp $err;
    die "ashlar @args[0, 1] failed with status $status: $err\n";
}

my sub checked ($reply) {
    die "ashlar: $reply->{error}{message}\n" if $reply->{error};
    return $reply;
}

# The Proxmox VE daemons run in taint mode. No argument passes through a shell.
sub untaint ($text) {
    return $text =~ /\A([ -~]*)\z/ ? $1 : die "unprintable character in '$text'\n";
}

# The argument for a row of `ashlar volume list`. A volume that has taken its name since is refused.
sub exactly ($volume) {
    return "$volume->{name}\@$volume->{id}";
}

sub ashlar ($scfg, @args) {
    return checked(call($scfg, @args));
}

# For a change whose outcome an MDM failover can leave unknown: sends it once more. $done is the error code
# that then shows that the first attempt took effect, or '' if repeating the command succeeds.
sub ashlar_retry ($scfg, $done, @args) {
    my $reply = call($scfg, @args);

    return checked($reply) if !$reply->{error} || $reply->{error}{code} ne 'unreachable';
    $reply = call($scfg, @args);
    return $reply->{error} && $reply->{error}{code} eq $done ? {} : checked($reply);
}

1;
