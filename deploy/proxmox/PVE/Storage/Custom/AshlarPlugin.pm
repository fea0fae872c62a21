# SPDX-License-Identifier: MIT
# The storage type "ashlar" of Proxmox VE; see docs/attaching/proxmox.md.
#
# Labels identify a volume, because Proxmox VE's names can be too long for Ashlar. Ashlar's names are for people.
package PVE::Storage::Custom::AshlarPlugin;

use v5.36;

use Fcntl qw(O_RDONLY O_WRONLY SEEK_CUR);
use IO::Handle;
use List::Util qw(first min);

use Ashlar::PVE::Attach;
use Ashlar::PVE::Cli qw(ashlar ashlar_retry exactly untaint);

use base qw(PVE::Storage::Plugin);

my $API_VERSION = 15;
my $MIB = 1 << 20;
my $NAME_MAX = 63;

push @PVE::Storage::Plugin::SHARED_STORAGE, 'ashlar';

# ---------------------------------------------------------------- configuration

sub api (@) {
    return min($API_VERSION, PVE::Storage::APIVER());
}

sub type (@) {
    return 'ashlar';
}

sub plugindata (@) {
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1, rootdir => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => {},
    };
}

sub properties (@) {
    my %name = (type => 'string', pattern => '[A-Za-z0-9][A-Za-z0-9._-]*', maxLength => $NAME_MAX);

    return {
        'ashlar-pool' => { %name, description => 'Ashlar storage pool.' },
        'ashlar-domain' => { %name, description => 'Protection domain, if several have a pool of that name.' },
        'ashlar-class' => { %name, description => 'Service class of new disks and clones.' },
        'ashlar-namespace' => { %name, description => 'Marks the volumes of this storage; unique in the Ashlar cluster.' },
        'ashlar-sdc-prefix' => { %name, description => "A node's SDC is named this prefix plus the node name." },
        'ashlar-mdm' => { type => 'string', description => 'Comma-separated MDM addresses.' },
    };
}

sub options (@) {
    return {
        (map { $_ => { fixed => 1 } } qw(ashlar-pool ashlar-namespace)),
        (map { $_ => { optional => 1 } } qw(ashlar-mdm ashlar-domain ashlar-class ashlar-sdc-prefix)),
        (map { $_ => { optional => 1 } } qw(nodes disable content format shared bwlimit)),
    };
}

# Proxmox VE activates a new storage before it applies @SHARED_STORAGE.
sub check_config ($class, $storeid, $config, $create, @rest) {
    my $scfg = $class->SUPER::check_config($storeid, $config, $create, @rest);

    $scfg->{shared} = 1 if $create;
    return $scfg;
}

# ---------------------------------------------------------------- names and labels

sub parse_volname ($class, $volname) {
    my ($name, $kind, $vmid) = $volname =~ /\A((vm|base)-(\d+)-[A-Za-z0-9._+=-]+)\z/a
        or die "'$volname' is not a valid volume name; expected vm-VMID-NAME\n";

    return ('images', $name, $vmid, undef, undef, $kind eq 'base' ? 1 : 0, 'raw');
}

# Proxmox VE also asks for the path of a volume that does not exist yet.
sub path ($class, $scfg, $volname, $storeid = undef, $snapname = undef, @) {
    my ($vtype, $name, $vmid) = $class->parse_volname($volname);
    my $path = untaint("/dev/ashlar-pve/$scfg->{'ashlar-namespace'}/$name" . ($snapname ? "\@$snapname" : ''));

    return wantarray ? ($path, $vmid, $vtype) : $path;
}

sub filesystem_path ($class, $scfg, $volname, $snapname = undef, @) {
    return $class->path($scfg, $volname, undef, $snapname);
}

my sub domain_option ($scfg) {
    return $scfg->{'ashlar-domain'} ? ('--protection-domain', $scfg->{'ashlar-domain'}) : ();
}

my sub class_option ($scfg) {
    return $scfg->{'ashlar-class'} ? ('--class', $scfg->{'ashlar-class'}) : ();
}

my sub volumes ($scfg) {
    return ashlar($scfg, qw(volume list --label), "pve/namespace=$scfg->{'ashlar-namespace'}")->{volumes}->@*;
}

# An undelete, replication or an operator can give a second volume the same labels.
my sub only_one ($what, $label, @matches) {
    return $matches[0] if @matches < 2;
    die "$what is ambiguous: the Ashlar volumes " . join(' and ', map { "'$_->{name}'" } @matches) . ' have its labels;'
        . ' to exclude the wrong one, run '
        . join(' or ', map { "`ashlar volume label $_->{name} --remove $label`" } @matches) . "\n";
}

my sub find_disk ($volname, @volumes) {
    return only_one("volume '$volname'", 'pve/volume', grep { ($_->{labels}{'pve/volume'} // '') eq $volname } @volumes);
}

my sub snapshots_of ($disk, @volumes) {
    return grep { ($_->{labels}{'pve/snapshot-of'} // '') eq $disk->{id} } @volumes;
}

my sub find_volume ($scfg, $volname, $snapname = undef) {
    my @volumes = volumes($scfg);
    my $disk = find_disk($volname, @volumes);

    return $disk if !$disk || !$snapname;
    return only_one(
        "snapshot '$snapname' of volume '$volname'", 'pve/snapshot-of',
        grep { ($_->{labels}{'pve/snapshot'} // '') eq $snapname } snapshots_of($disk, @volumes),
    );
}

my sub get_volume ($scfg, $volname, $snapname = undef) {
    return find_volume($scfg, $volname, $snapname)
        // die(($snapname ? "snapshot '$snapname' of " : '') . "volume '$volname' does not exist\n");
}

my sub require_absent ($scfg, $volname) {
    die "volume '$volname' already exists\n" if find_volume($scfg, $volname);
}

# A readable name that no volume of the cluster has.
my sub free_name ($scfg, @parts) {
    my %taken = map { $_ => 1 } ashlar($scfg, qw(volume list --names))->{volumes}->@*;
    my $name = join('.', $scfg->{'ashlar-namespace'}, @parts) =~ s/[^A-Za-z0-9._-]/_/gr;

    $name = sprintf('%.*s.%06x', $NAME_MAX - 7, $name, rand(1 << 24)) while length($name) > $NAME_MAX || $taken{$name};
    return $name;
}

my sub label_options ($scfg, %labels) {
    $labels{namespace} = $scfg->{'ashlar-namespace'};
    return map { ('--label', "pve/$_=$labels{$_}") } sort keys %labels;
}

# The guest that may write the volume; undef for templates and snapshots.
my sub writer ($class, $volname, $snapname = undef) {
    my (undef, undef, $vmid, undef, undef, $is_base) = $class->parse_volname($volname);

    return $is_base || $snapname ? undef : $vmid;
}

my sub detach_everywhere ($class, $scfg, $volume, $volname, $snapname = undef) {
    my $link = $class->filesystem_path($scfg, $volname, $snapname);

    Ashlar::PVE::Attach::detach_everywhere($scfg, $volume, $link, writer($class, $volname, $snapname));
}

# The label decides, so an interruption leaves at most an outdated Ashlar name.
my sub relabel ($scfg, $volume, $volname) {
    ashlar_retry($scfg, '', qw(volume label), exactly($volume), '--set', "pve/volume=$volname");
    eval { ashlar($scfg, qw(volume rename), exactly($volume), free_name($scfg, $volname)); 1 } or warn $@;
}

my sub replication_group ($scfg, $volume) {
    return first { grep { $_ eq $volume->{name} } $_->{volumes}->@* } ashlar($scfg, qw(replication list))->{replication_groups}->@*;
}

# Ashlar would refuse these deletions too, but only after the snapshots before them were gone.
my sub require_deletable ($scfg, $disk, @snapshots) {
    if (my $group = replication_group($scfg, $disk)) {
        die "volume '$disk->{name}' is a target of replication group '$group->{name}'; remove it from the group on"
            . " cluster '$group->{peer}' first\n" if $group->{role} ne 'source';
        die "volume '$disk->{name}' is replicated; first run `ashlar replication remove-volume $group->{name} $disk->{name}`."
            . " Also delete its copy on cluster '$group->{peer}', or a later guest with this ID will find it there\n";
    }
    for my $volume ($disk, @snapshots) {
        my $flag = first { $_ eq 'secure' || $_ eq 'locked' } $volume->{flags}->@*;

        die "'$volume->{name}' is $flag and cannot be deleted; see `ashlar snapshot show $volume->{name}`\n" if $flag;
    }
}

my sub delete_volume ($scfg, $volume) {
    ashlar_retry($scfg, 'not-found', qw(volume delete), exactly($volume));
}

my sub whole_mib ($bytes) {
    use integer;
    return ($bytes + $MIB - 1) / $MIB * $MIB;
}

# ---------------------------------------------------------------- the storage

sub activate_storage ($class, $storeid, $scfg, @) {
    die "the Ashlar kernel client is not loaded; run `systemctl start ashlar-sdc`\n" if !-d '/sys/module/ashlar_sdc';
    return 1;
}

sub status ($class, $storeid, $scfg, @) {
    my $pool = ashlar($scfg, qw(pool show), $scfg->{'ashlar-pool'}, domain_option($scfg), qw(--timeout 5));

    # Usage is unknown for a moment after an MDM failover.
    return ($pool->{usable_bytes} // 0, $pool->{free_bytes} // 0, $pool->{used_bytes} // 0, 1);
}

sub get_identity ($class, $scfg, @) {
    return ashlar($scfg, qw(system show))->{uuid} . "/$scfg->{'ashlar-namespace'}";
}

sub list_images ($class, $storeid, $scfg, $vmid = undef, $vollist = undef, @) {
    my (@images, %seen);

    for my $volume (volumes($scfg)) {
        my (undef, $name, $owner) = eval { $class->parse_volname($volume->{labels}{'pve/volume'} // '') } or next;
        my $volid = "$storeid:$name";

        next if $vollist ? !grep { $_ eq $volid } @$vollist : defined $vmid && $owner != $vmid;
        if ($seen{$name}++) {
            warn "several Ashlar volumes are labelled as '$volid'; see `ashlar volume list --label pve/volume=$name`\n";
            next;
        }
        push @images, {
            volid => $volid,
            vmid => int($owner),
            format => 'raw',
            size => int(untaint($volume->{size_bytes})),
            used => $volume->{allocated_bytes} // 0,
            ctime => $volume->{created_unix_s},
        };
    }
    return \@images;
}

# ---------------------------------------------------------------- volumes

sub alloc_image ($class, $storeid, $scfg, $vmid, $format, $name, $size_kib, @) {
    die "format '$format' is not supported; use raw\n" if $format ne 'raw';
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $format);
    die "the name '$name' must start with 'vm-$vmid-'\n" if (writer($class, $name) // 0) != $vmid;
    require_absent($scfg, $name);
    ashlar_retry(
        $scfg, 'exists', qw(volume create), free_name($scfg, $name),
        '--pool', $scfg->{'ashlar-pool'}, domain_option($scfg), class_option($scfg),
        '--size', whole_mib($size_kib * 1024), label_options($scfg, volume => $name),
    );
    return $name;
}

sub free_image ($class, $storeid, $scfg, $volname, @) {
    my @volumes = volumes($scfg);
    my $disk = find_disk($volname, @volumes) // return;
    my @snapshots = grep { $_->{labels}{'pve/snapshot'} } snapshots_of($disk, @volumes);

    require_deletable($scfg, $disk, @snapshots);
    detach_everywhere($class, $scfg, $disk, $volname);
    detach_everywhere($class, $scfg, $_, $volname, $_->{labels}{'pve/snapshot'}) for @snapshots;
    delete_volume($scfg, $_) for @snapshots, $disk;
    return;
}

sub activate_volume ($class, $storeid, $scfg, $volname, $snapname = undef, @) {
    my $link = $class->filesystem_path($scfg, $volname, $snapname);

    Ashlar::PVE::Attach::attach($scfg, get_volume($scfg, $volname, $snapname), $link, writer($class, $volname, $snapname));
    return 1;
}

sub deactivate_volume ($class, $storeid, $scfg, $volname, $snapname = undef, @) {
    my $volume = find_volume($scfg, $volname, $snapname) // return 1;
    my $detached = Ashlar::PVE::Attach::detach($scfg, $volume, scalar $class->filesystem_path($scfg, $volname, $snapname));

    # Another task may still be reading a template or snapshot; the last one detaches it.
    die "volume '$volname' is in use on this node\n" if !$detached && writer($class, $volname, $snapname);
    return 1;
}

sub volume_size_info ($class, $scfg, $storeid, $volname, @) {
    my $volume = get_volume($scfg, $volname);
    my $size = int(untaint($volume->{size_bytes}));

    return wantarray ? ($size, 'raw', $volume->{allocated_bytes} // 0, undef, $volume->{created_unix_s}) : $size;
}

sub volume_resize ($class, $scfg, $storeid, $volname, $bytes, $running = 0, $snapname = undef, @) {
    die "a snapshot cannot be resized\n" if $snapname;
    my $volume = get_volume($scfg, $volname);

    ashlar_retry($scfg, '', qw(volume resize), exactly($volume), '--size', whole_mib($bytes));
    Ashlar::PVE::Attach::await_size($scfg, $volume, $bytes);
    return 1;
}

sub rename_volume ($class, $scfg, $storeid, $volname, $vmid, $new_name = undef, @) {
    my $volume = get_volume($scfg, $volname);

    $new_name ||= $class->find_free_diskname($storeid, $scfg, $vmid, 'raw');
    die "a template cannot be renamed\n" if !writer($class, $volname) || !writer($class, $new_name);
    require_absent($scfg, $new_name);
    detach_everywhere($class, $scfg, $volume, $volname);
    relabel($scfg, $volume, $new_name);
    return "$storeid:$new_name";
}

sub volume_has_feature ($class, $scfg, $feature, $storeid, $volname, $snapname = undef, @) {
    my $kind = $snapname ? 'snapshot' : writer($class, $volname) ? 'disk' : 'template';
    my %features = (
        disk => [qw(snapshot template copy sparseinit rename)],
        template => [qw(clone copy sparseinit)],
        snapshot => [qw(clone copy)],
    );

    return (grep { $_ eq $feature } $features{$kind}->@*) ? 1 : undef;
}

# ---------------------------------------------------------------- snapshots, templates and clones

sub volume_snapshot_needs_fsfreeze (@) {
    return 1;
}

sub volume_snapshot ($class, $scfg, $storeid, $volname, $snapname, @) {
    my $disk = get_volume($scfg, $volname);

    die "snapshot '$snapname' of volume '$volname' already exists\n" if find_volume($scfg, $volname, $snapname);
    ashlar(
        $scfg, qw(snapshot create), free_name($scfg, $volname, $snapname), '--volume', exactly($disk), '--read-only',
        label_options($scfg, 'snapshot-of' => $disk->{id}, snapshot => $snapname),
    );
    return;
}

# Proxmox VE also calls this to clean up after a snapshot that failed.
sub volume_snapshot_delete ($class, $scfg, $storeid, $volname, $snapname, @) {
    my $snapshot = find_volume($scfg, $volname, $snapname) // return;

    detach_everywhere($class, $scfg, $snapshot, $volname, $snapname);
    delete_volume($scfg, $snapshot);
    return;
}

# Proxmox VE asks about every disk before it stops and locks the guest. A later refusal leaves it half reverted.
sub volume_rollback_is_possible ($class, $scfg, $storeid, $volname, $snapname, @) {
    get_volume($scfg, $volname, $snapname);
    my $disk = get_volume($scfg, $volname);
    my $group = replication_group($scfg, $disk);

    die "volume '$disk->{name}' cannot be changed while replication group '$group->{name}' is a target or failing over;"
        . " see `ashlar replication show $group->{name}`\n"
        if $group && ($group->{role} ne 'source' || $group->{state} eq 'failover');
    die "volume '$disk->{name}' is read-only\n" if grep { $_ eq 'read-only' || $_ eq 'secure' } $disk->{flags}->@*;
    Ashlar::PVE::Attach::require_detachable($scfg, $disk, writer($class, $volname));
    return 1;
}

sub volume_snapshot_rollback ($class, $scfg, $storeid, $volname, $snapname, @) {
    my ($disk, $snapshot) = (get_volume($scfg, $volname), get_volume($scfg, $volname, $snapname));

    detach_everywhere($class, $scfg, $disk, $volname);
    ashlar($scfg, qw(snapshot revert), exactly($snapshot), '--volume', exactly($disk));
    return;
}

sub create_base ($class, $storeid, $scfg, $volname, @) {
    die "volume '$volname' is already a template\n" if !writer($class, $volname);
    my $volume = get_volume($scfg, $volname);
    my $base = $volname =~ s/\Avm-/base-/r;

    require_absent($scfg, $base);
    detach_everywhere($class, $scfg, $volume, $volname);
    relabel($scfg, $volume, $base);
    # Last, because the guest's configuration must learn the new name. Templates are mapped read-only anyway.
    eval { ashlar_retry($scfg, '', qw(snapshot set), exactly(get_volume($scfg, $base)), qw(--read-only on)); 1 } or warn $@;
    return $base;
}

# A clone does not depend on its source, so its name does not mention it.
sub clone_image ($class, $scfg, $storeid, $volname, $vmid, $snapname = undef, @) {
    die "only a template or a snapshot can be cloned\n" if writer($class, $volname, $snapname);
    my $source = get_volume($scfg, $volname, $snapname);
    my $name = $class->find_free_diskname($storeid, $scfg, $vmid, 'raw');

    ashlar(
        $scfg, qw(volume clone), exactly($source), free_name($scfg, $name),
        class_option($scfg), label_options($scfg, volume => $name),
    );
    return $name;
}

# ---------------------------------------------------------------- import and export

my sub read_exactly ($fh, $bytes) {
    my $data = '';

    while (length($data) < $bytes) {
        my $count = sysread($fh, $data, $bytes - length($data), length($data));

        next if !defined $count && $!{EINTR};
        die 'cannot read the volume\'s data: ' . (defined $count ? 'it ends early' : $!) . "\n" if !$count;
    }
    return $data;
}

my sub write_all ($fh, $data) {
    for (my $at = 0; $at < length($data);) {
        my $count = syswrite($fh, $data, length($data) - $at, $at);

        die "cannot write the volume's data: $!\n" if !defined $count && !$!{EINTR};
        $at += $count // 0;
    }
}

# With $sparse, $out is a new volume, and zeros are skipped so that it stays thin.
my sub copy ($in, $out, $bytes, $sparse) {
    for (; $bytes > 0; $bytes -= $MIB) {
        my $data = read_exactly($in, min($bytes, $MIB));

        if ($sparse && $data eq "\0" x length($data)) {
            sysseek($out, length($data), SEEK_CUR) or die "cannot seek in the volume: $!\n";
        } else {
            write_all($out, $data);
        }
    }
}

# Calls $code with the open device, and detaches the volume afterwards unless it was active before.
my sub with_device ($class, $scfg, $storeid, $volname, $snapname, $mode, $code) {
    my $path = $class->filesystem_path($scfg, $volname, $snapname);
    my $was_active = -b $path;

    $class->activate_volume($storeid, $scfg, $volname, $snapname);
    my $ok = eval {
        sysopen(my $device, $path, $mode) or die "cannot open $path: $!\n";
        $code->($device);
        1;
    };
    my $error = $@;

    $was_active or eval { $class->deactivate_volume($storeid, $scfg, $volname, $snapname) } or warn $@;
    die $error if !$ok;
}

sub volume_import_formats ($class, $scfg, $storeid, $volname, $snapname = undef, $base = undef, $with_snapshots = 0, @) {
    return $with_snapshots || defined $base ? () : ('raw+size');
}

sub volume_export_formats ($class, @args) {
    return $class->volume_import_formats(@args);
}

my sub require_raw_stream ($format, $base, $with_snapshots) {
    die "only whole volumes without snapshots can be transferred, in the format raw+size\n"
        if $format ne 'raw+size' || defined $base || $with_snapshots;
}

sub volume_export ($class, $scfg, $storeid, $fh, $volname, $format, $snapname, $base, $with_snapshots, @) {
    require_raw_stream($format, $base, $with_snapshots);
    my $bytes = get_volume($scfg, $volname, $snapname)->{size_bytes};

    with_device($class, $scfg, $storeid, $volname, $snapname, O_RDONLY, sub ($device) {
        write_all($fh, pack('Q<', $bytes));
        copy($device, $fh, $bytes, 0);
    });
    return;
}

sub volume_import ($class, $scfg, $storeid, $fh, $volname, $format, $snapname, $base, $with_snapshots, $allow_rename, @) {
    require_raw_stream($format, $base, $with_snapshots);
    my (undef, $wanted, $vmid, undef, undef, $is_base) = $class->parse_volname($volname =~ s{\A.*/}{}r);
    my $bytes = unpack('Q<', read_exactly($fh, 8));
    my $locked = sub ($code) { $class->cluster_lock_storage($storeid, $scfg->{shared}, undef, $code) };
    my $name = $locked->(sub {
        my $free = $wanted =~ s/\Abase-/vm-/r;

        require_absent($scfg, $wanted) if !$allow_rename;
        undef $free if $allow_rename && (find_volume($scfg, $wanted) || find_volume($scfg, $free));
        return $class->alloc_image($storeid, $scfg, $vmid, 'raw', $free, whole_mib($bytes) / 1024);
    });
    my $ok = eval {
        with_device($class, $scfg, $storeid, $name, undef, O_WRONLY, sub ($device) {
            copy($fh, $device, $bytes, 1);
            $device->sync or die "cannot write the volume's data: $!\n";
        });
        $name = $locked->(sub { $class->create_base($storeid, $scfg, $name) }) if $is_base;
        1;
    };

    return "$storeid:$name" if $ok;
    my $error = $@;
    eval { $class->free_image($storeid, $scfg, $name); 1 } or warn $@;
    die $error;
}

1;
