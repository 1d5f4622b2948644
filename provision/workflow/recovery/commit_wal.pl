# Marks every entry committed in an offline copy of a write-ahead log. It
# appends a HardState record whose commit index is the last entry's index. Each record is
# a length, with the padding in its upper byte, and a message. The message has a type (2
# entry, 3 state, 4 initial checksum), the running CRC-32C, and data. The script checks
# the last record's checksum.
#
# After a power cut, the database may have applied entries that never reached the log.
# --force-new-cluster fails on that, so the script fills the gap with empty entries, which
# etcd skips. It finds the database's index by a search for its key. A false match only adds
# more empty entries.
#
# Both simpler ways can lose acknowledged writes. --force-new-cluster alone discards the
# entries above the stored commit index, which lags after a power cut. A restore from
# member/snap/db ignores the log altogether. The script is Perl so that it runs beside the
# data: etcd's wal package would need this program on the host, or the log downloaded.
#
#	$ARGV[0] the log's directory

use strict; use warnings;
my ($file) = reverse sort glob "$ARGV[0]/*.wal";
open my $f, "+<:raw", $file or die "$file: $!\n";
my $all = do { local $/; <$f> };
my @table = map { my $c = $_; $c = $c & 1 ? $c >> 1 ^ 0x82F63B78 : $c >> 1 for 1 .. 8; $c } 0 .. 255;
sub sum { my ($c, $data) = @_; $c ^= 0xffffffff; $c = $table[($c ^ $_) & 255] ^ $c >> 8 for unpack "C*", $data; $c ^ 0xffffffff }
sub number { my ($s, $n, $shift) = (@_, 0, 0); while (1) { my $b = ord substr $$s, pos($$s)++, 1; $n |= ($b & 127) << $shift; $shift += 7; return $n if $b < 128 } }
sub bytes { my ($n, $out) = ($_[0], ""); while ($n > 127) { $out .= chr($n & 127 | 128); $n >>= 7 } $out . chr $n }
sub fields { my %v; my $s = shift; pos($s) = 0;
	while (pos($s) < length $s) { my $tag = number(\$s); my $n = number(\$s); if (($tag & 7) == 2) { $v{$tag >> 3} = substr $s, pos($s), $n; pos($s) += $n } else { $v{$tag >> 3} = $n } } \%v }
my ($at, $crc, $before, $last, $state, $index) = (0, 0, 0);
while ($at + 8 <= length $all) {
	my $size = unpack "Q<", substr $all, $at, 8;
	last if !$size;
	my $pad = $size >> 63 ? $size >> 56 & 7 : 0;
	$size &= ~(255 << 56);
	die "its log does not end as one does\n" if $at + 8 + $size + $pad > length $all;
	$last = fields(substr $all, $at + 8, $size);
	($before, $crc) = ($crc, $last->{2});
	my $data = $last->{3} // "";
	$index = fields($data)->{3} if $last->{1} == 2;
	$state = fields($data) if $last->{1} == 3;
	$at += 8 + $size + $pad;
}
die "its log does not end as one does\n" if !$last || $last->{1} != 4 && sum($before, $last->{3} // "") != $crc;
sub append { my ($type, $data) = @_; $crc = sum($crc, $data);
	my $record = "\x08" . bytes($type) . "\x10" . bytes($crc) . "\x1a" . bytes(length $data) . $data;
	my $pad = -length($record) % 8;
	print $f pack("Q<", length($record) | ($pad ? (128 | $pad) << 56 : 0)), $record, "\0" x $pad or die "$!\n" }
sub applied { my ($limit, $most, $part) = ($_[0], 0, ""); open my $db, "<:raw", "$ARGV[0]/../snap/db" or return 0;
	while (read $db, $part, 1 << 20, length $part) {
		while ($part =~ /consistent_index(.{8})/gs) { my $n = unpack "Q>", $1; $most = $n if $n > $most && $n <= $limit }
		$part = substr $part, -23 } $most }
seek $f, $at, 0;
if ($state && $index && $index >= $state->{3}) {
	my $applied = applied($index + 100000);
	print "its database is ahead of its log: entry $applied, and $index in the log\n" if $applied > $index;
	append(2, "\x08\x00\x10" . bytes($state->{1}) . "\x18" . bytes(++$index)) while $index < $applied;
}
if (!$state || !$index || $index <= $state->{3}) { print "all of its log is marked as committed\n"; exit }
append(3, "\x08" . bytes($state->{1}) . "\x10" . bytes($state->{2}) . "\x18" . bytes($index));
close $f or die "$!\n";
print "its log is taken to its end: entry $index, $state->{3} is the last that was marked as committed\n";
