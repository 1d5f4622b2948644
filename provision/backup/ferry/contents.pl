# Reads a snapshot's database as backup.Inspect does, and prints one fact on each line, or "damage WHY".
# It is Perl so that it runs beside the data, on a master that lacks our program.
# With the argument "records", it also prints what a restore compares with the cluster, in hex: the
# keys of the Nodes, of kubeadm's ConfigMap and of a trial's policy, and a sample of the Secrets as they are stored.
# With the argument "revisions", it prints only each key in hex, after the revision of its last write.
use strict;
use warnings;

my ($file, $wanted) = @ARGV;
my $sample_bytes = 1 << 20;
open my $in, '<:raw', $file or die "$file: $!\n";
my $length = (-s $in) - 32;

sub damaged { print "damage @_\n"; exit }

sub bytes_at {
	my ($at, $n) = @_;
	damaged('a page is beyond the end of the file') if $at + $n > $length;
	my $bytes = '';
	sysseek($in, $at, 0) && (sysread($in, $bytes, $n) // -1) == $n or die "$file: $!\n";
	return $bytes;
}

# Both meta pages of a snapshot have the same root.
my ($magic, $page_size, $root) = unpack 'x16 L x4 L x4 Q', bytes_at(0, 40);
damaged('it does not begin like an etcd database') if $magic != 0xED0CDAED || $page_size < 512;

my %met;

sub walk {
	my ($number, $visit, $depth) = @_;
	damaged("page $number is referenced twice or nested too deeply") if $met{$number}++ || $depth > 64;
	my $at = $number * $page_size;
	my $page = bytes_at($at, $page_size);
	my $overflow = unpack 'x12 L', $page;
	$page = bytes_at($at, (1 + $overflow) * $page_size) if $overflow;
	elements(\$page, $at, $visit, $depth);
}

# The visitor gets each key, its value, the value's place in the file, and whether it is a bucket.
sub elements {
	my ($page, $at, $visit, $depth) = @_;
	my ($kind, $count) = length $$page < 16 ? (0, 0) : unpack 'x8 S S', $$page;
	damaged('a page is neither a leaf nor a non-empty branch') if $kind != 2 && ($kind != 1 || !$count);
	damaged('a page is too small for its elements') if 16 + 16 * $count > length $$page;
	for my $element (map { 16 * $_ } 1 .. $count) {
		if ($kind == 1) {
			walk(unpack('Q', substr $$page, $element + 8, 8), $visit, $depth + 1);
			next;
		}
		my ($flags, $offset, $key_size, $value_size) = unpack 'L4', substr $$page, $element, 16;
		my $value = $element + $offset + $key_size;
		damaged('an element goes beyond the end of its page') if $value + $value_size > length $$page;
		$visit->(substr($$page, $value - $key_size, $key_size), substr($$page, $value, $value_size), $at + $value, $flags & 1);
	}
}

my %buckets;
walk($root, sub { $buckets{ $_[0] } = [ $_[1], $_[2] ] if $_[3] }, 0);

sub each_in {
	my ($name, $visit) = @_;
	my ($bucket, $at) = @{ delete $buckets{$name} // damaged(qq(it has no bucket "$name")) };
	damaged('an element is too short for a bucket') if length $bucket < 16;
	my ($first, $inline) = unpack 'Q x8 a*', $bucket;
	$first ? walk($first, $visit, 0) : elements(\$inline, $at + 16, $visit, 0);
}

sub varint {
	my $n = 0;
	$n = $n << 7 | $_ & 127 for reverse unpack 'C*', $_[0];
	return $n;
}

# fields returns the place and the size of a KeyValue's key and of its value. It reads $_[0] without a copy.
sub fields {
	my @found = (0, 0, 0, 0);
	my $at = 0;
	while ($at < length $_[0]) {
		substr($_[0], $at, 11) =~ /^(?:([\x0a\x2a])|[\x10\x18\x20\x30])([\x80-\xff]*[\x00-\x7f])/ or return;
		$at += $+[0];
		next if !defined $1;
		my ($slot, $size) = ($1 eq "\x0a" ? 0 : 2, varint($2));
		@found[ $slot, $slot + 1 ] = ($at, $size);
		$at += $size;
	}
	return $at == length $_[0] ? @found : ();
}

my (%meta, @members, %encrypted_with, %secrets);
my ($records, $last) = (0, '');
my %written;
each_in('meta', sub { $meta{ $_[0] } = $_[1] });
damaged('it has no valid consistent_index') if length($meta{consistent_index} // '') != 8;
each_in('members', sub { $_[0] =~ /^[0-9a-f]{1,16}\z/ ? push @members, $_[0] : damaged('its member list is invalid') });
each_in('key', sub {
	my ($revision, $deleted) = $_[0] =~ /^(.{8}_.{8})(t?)\z/s or damaged('a record is not named by a revision');
	damaged('its revisions are out of order') if $revision le $last;
	($records, $last) = ($records + 1, $revision);
	my ($key_at, $key_size, $value_at, $value_size) = $_[3] ? () : fields($_[1]);
	damaged('the record of revision ' . unpack('Q>', $revision) . ' cannot be read') if !defined $key_at;
	my $key = substr $_[1], $key_at, $key_size;
	$written{$key} = $deleted ? 0 : unpack 'Q>', $revision if $wanted eq 'revisions' && $key ne '';
	if ($deleted) {
		delete $encrypted_with{$key};
		delete $secrets{$key};
		return;
	}
	my ($provider, $name) = substr($_[1], $value_at, $value_size < 128 ? $value_size : 128) =~ /^(k8s:enc:\w+:v\d:([!-9;-~]{1,100}):)/;
	$encrypted_with{$key} = $name // '';
	$secrets{$key} = [ $_[2] + $value_at, $value_size, "$1 " . ($provider // '') ] if $wanted eq 'records' && $key =~ m{^(.*?)/secrets/}s;
});
each_in($_, sub { }) for sort keys %buckets;
damaged('it holds no keys') if !$records;
if ($wanted eq 'revisions') {
	print "$written{$_} ", unpack('H*', $_), "\n" for sort grep { $written{$_} } keys %written;
	print "end\n";
	exit;
}

my %names = map { $_ => 1 } grep { $_ ne '' } values %encrypted_with;
print 'revision ', unpack('Q>', $last), "\nrecords $records\nkeys ", scalar keys %encrypted_with, "\n";
print 'compacted ', unpack('Q>', $meta{scheduledCompactRev}), "\n" if length($meta{scheduledCompactRev} // '') >= 17;
print "member $_\n" for @members;
print "encrypted $_\n" for sort keys %names;
my @trial = grep { m{/validatingadmissionpolicies/trial\.ha-install\.io\z} } keys %encrypted_with;
print "trial\n" if @trial;
exit if $wanted ne 'records';

print 'record ', unpack('H*', $_), "\n" for @trial, grep { m{/minions/|/configmaps/kube-system/kubeadm-config\z} && !$secrets{$_} } keys %encrypted_with;

# The smallest Secrets come first, and each encryption key gets at least one.
my %sampled;
for my $key (sort { $secrets{$a}[1] <=> $secrets{$b}[1] || $a cmp $b } keys %secrets) {
	my ($at, $size, $group) = @{ $secrets{$key} };
	next if $sampled{$group}++ && $size > $sample_bytes;
	$sample_bytes -= $size;
	print 'record ', unpack('H*', $key), ' ', unpack('H*', bytes_at($at, $size)), "\n";
}
