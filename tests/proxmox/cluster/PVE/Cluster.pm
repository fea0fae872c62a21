# SPDX-License-Identifier: MIT
# Stands in for the Proxmox VE cluster file system. The driver sets %STATE before each call.
package PVE::Cluster;

use v5.36;

use Exporter qw(import);

our @EXPORT_OK = qw(cfs_register_file cfs_read_file cfs_write_file cfs_lock_file);
our %STATE; # guests => { VMID => { node, lock } }, quorate

sub cfs_register_file (@) { }

sub cfs_update (@) { }

sub cfs_lock_storage ($storeid, $timeout, $code, @args) {
    return scalar eval { $code->(@args) };
}

sub check_cfs_quorum (@) {
    return $STATE{quorate} || die "no quorum\n";
}

sub get_vmlist () {
    return { ids => $STATE{guests} };
}

sub get_guest_config_property ($property, $vmid) {
    my $value = ($STATE{guests}{$vmid} // {})->{$property};

    return defined $value ? { $vmid => { $property => $value } } : {};
}

1;
