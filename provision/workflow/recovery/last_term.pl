# Prints the term of the last entry in etcd's write-ahead log. It only reads, so etcd may run.
#
#   $ARGV[0] the log's directory
#
# An entry that replaces another comes later in the files, so the last record counts. A record of
# type 2 is an entry, and one of type 5 a snapshot, which a follower may have got instead of entries.
use strict;
use warnings;

sub number {
	my ($s, $n, $shift) = (@_, 0, 0);
	while (pos($$s) < length $$s) {
		my $byte = ord substr $$s, pos($$s)++, 1;
		$n |= ($byte & 127) << $shift;
		$shift += 7;
		last if $byte < 128;
	}
	return $n;
}

sub fields {
	my ($s, %value) = @_;
	pos($s) = 0;
	while (pos($s) < length $s) {
		my ($tag, $n) = (number(\$s), number(\$s));
		$value{$tag >> 3} = ($tag & 7) == 2 ? substr $s, pos($s), $n : $n;
		pos($s) += $n if ($tag & 7) == 2;
	}
	return \%value;
}

for my $file (reverse sort glob "$ARGV[0]/*.wal") {
	open my $f, "<:raw", $file or die "$file: $!\n";
	my ($term, $index) = (0, 0);
	while (read($f, my $header, 8) == 8) {
		my $size = unpack "Q<", $header;
		my $pad = $size >> 63 ? $size >> 56 & 7 : 0;
		$size &= ~(255 << 56);
		last if !$size || $size > -s $f || read($f, my $bytes, $size + $pad) < $size + $pad;
		my $record = fields(substr $bytes, 0, $size);
		my $type = $record->{1} // 0;
		next if $type != 2 && $type != 5;
		my $data = fields($record->{3} // "");
		if ($type == 2) {
			($term, $index) = ($data->{2}, $data->{3}) if $data->{2} && $data->{3};
		} elsif (($data->{1} // 0) > $index && $data->{2}) {
			($term, $index) = ($data->{2}, $data->{1});
		}
	}
	if ($term) {
		print "$term\n";
		exit;
	}
}
die "its log has no entry\n";
