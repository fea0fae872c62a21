# SPDX-License-Identifier: MIT
# Stands in for the base class of Proxmox VE's storage plugins.
package PVE::Storage::Plugin;

use v5.36;

use List::Util qw(first);

use PVE::Cluster;

our @SHARED_STORAGE;

# Reads a file with one section.
sub parse_config ($class, $filename, $text) {
    my ($type, $storeid) = $text =~ /\A(\w+): (\S+)/;
    my %scfg = ($text =~ /^\s+(\S+) (.*)$/mg, type => $type, shared => scalar grep { $_ eq $type } @SHARED_STORAGE);

    return { ids => { $storeid => \%scfg } };
}

sub check_config ($class, $storeid, $config, @) {
    return {%$config};
}

sub cluster_lock_storage ($class, $storeid, $shared, $timeout, $code) {
    return $code->();
}

sub find_free_diskname ($class, $storeid, $scfg, $vmid, @) {
    my %used = map { $_->{volid} =~ /-disk-(\d+)$/ ? ($1 => 1) : () } $class->list_images($storeid, $scfg, $vmid)->@*;

    return "vm-$vmid-disk-" . first { !$used{$_} } 0 .. 99;
}

1;
