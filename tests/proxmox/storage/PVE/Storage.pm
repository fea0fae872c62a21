# SPDX-License-Identifier: MIT
# Stands in for Proxmox VE's storage library, which Debian does not package: forwards the calls that the tests
# make to the Ashlar plugin.
package PVE::Storage;

use v5.36;

use PVE::Storage::Custom::AshlarPlugin;

my $plugin = 'PVE::Storage::Custom::AshlarPlugin';

sub APIVER () { return 15 }

# Function => the plugin's method, and its leading arguments: (c)onfiguration, (s)torage id, (v)olume name.
my %FORWARDED = (
    path => [path => 'cvs'],
    vdisk_free => [free_image => 'scv'],
    rename_volume => [rename_volume => 'csv'],
    map { $_ => [$_ => 'csv'] }
        qw(volume_size_info volume_resize volume_snapshot volume_snapshot_delete volume_snapshot_rollback
            volume_rollback_is_possible),
);

my sub arguments ($cfg, $volid, $order) {
    my ($storeid, $volname) = split(/:/, $volid);
    my %values = (c => $cfg->{ids}{$storeid}, s => $storeid, v => $volname);

    return @values{ split(//, $order) };
}

my sub volid ($other, $volname) {
    return ($other =~ s/:.*//r) . ":$volname";
}

for my $name (keys %FORWARDED) {
    my ($method, $order) = $FORWARDED{$name}->@*;

    no strict 'refs';
    *$name = sub ($cfg, $volid, @rest) { $plugin->$method(arguments($cfg, $volid, $order), @rest) };
}

sub storage_info ($cfg) {
    my ($storeid, $scfg) = $cfg->{ids}->%*;
    my %info = (shared => $scfg->{shared});

    $plugin->activate_storage($storeid, $scfg);
    @info{qw(total avail used active)} = $plugin->status($storeid, $scfg);
    return { $storeid => \%info };
}

sub vdisk_list ($cfg, $storeid, $vmid = undef) {
    return { $storeid => $plugin->list_images($storeid, $cfg->{ids}{$storeid}, $vmid) };
}

sub vdisk_alloc ($cfg, $storeid, @rest) {
    return volid($storeid, $plugin->alloc_image(arguments($cfg, $storeid, 'sc'), @rest));
}

sub vdisk_create_base ($cfg, $volid) {
    return volid($volid, $plugin->create_base(arguments($cfg, $volid, 'scv')));
}

sub vdisk_clone ($cfg, $volid, @rest) {
    return volid($volid, $plugin->clone_image(arguments($cfg, $volid, 'csv'), @rest));
}

sub activate_volumes ($cfg, $volids, @rest) {
    $plugin->activate_volume(arguments($cfg, $_, 'scv'), @rest) for @$volids;
}

sub deactivate_volumes ($cfg, $volids, @rest) {
    $plugin->deactivate_volume(arguments($cfg, $_, 'scv'), @rest) for @$volids;
}

sub volume_has_feature ($cfg, $feature, $volid, @rest) {
    return $plugin->volume_has_feature(arguments($cfg, $volid, 'c'), $feature, arguments($cfg, $volid, 'sv'), @rest);
}

sub volume_export ($cfg, $fh, $volid, @rest) {
    return $plugin->volume_export(arguments($cfg, $volid, 'cs'), $fh, arguments($cfg, $volid, 'v'), @rest);
}

sub volume_import ($cfg, $fh, $volid, @rest) {
    return $plugin->volume_import(arguments($cfg, $volid, 'cs'), $fh, arguments($cfg, $volid, 'v'), @rest);
}

sub qemu_blockdev_options ($cfg, $volid, @) {
    my $path = $plugin->path(arguments($cfg, $volid, 'cvs'));

    return { driver => -b $path ? 'host_device' : 'file', filename => $path };
}

1;
