# Sends packets and prints the IDs of those that it hears. Arguments: a token in hex,
# the seconds to wait, and orders: "ID" to expect, "ID,KIND,TO,SIZE,DETAIL" to send.
# For IPv6, the host's own address follows.
# Raw sockets hear what has passed the firewall, whoever has the port. Needs perl-base alone.
use strict;
use Socket qw(:DEFAULT inet_pton);
my ($token, $seconds) = (pack("H*", shift), shift);
my @orders = map [split /,/], split " ", shift;
my %expected = map { $_->[0] => 1 } grep @$_ == 1, @orders;
my $own6 = shift;
my ($family, $header, $icmp, $echo) = $own6 ? (PF_INET6, 40, 58, 128) : (PF_INET, 20, 1, 8);
sub address { $own6 ? pack_sockaddr_in6($_[0], inet_pton(AF_INET6, $_[1])) : pack_sockaddr_in($_[0], inet_aton($_[1])) }
sub opened {
	socket(my $s, $family, shift, shift) or die "socket: $!\n";
	!$own6 or bind $s, address(0, $own6) or die "sending from $own6: $!\n";
	return $s;
}

# Both protocols have the token after 8 bytes of their own and 8 of VXLAN. Only IPv4 shows its header too.
my $at = $own6 ? 16 : 36;
my $filter = pack "SCCL" x 4, 0x20, 0, 0, $at, 0x15, 0, 1, unpack("N", $token), 0x06, 0, 0, 64, 0x06, 0, 0, 0;
sub raw {
	my $s = opened(SOCK_RAW, shift);
	setsockopt $s, SOL_SOCKET, 26, pack "S x![J] P", 4, $filter or die "SO_ATTACH_FILTER: $!\n";
	return $s;
}
my @ears = (raw($icmp), raw(17));
my $udp = opened(SOCK_DGRAM, 0);

my @packets;
for (grep @$_ > 1, @orders) {
	my ($id, $kind, $to, $size, $detail) = @$_;
	# A network that no vxlan device has, so that one on this port drops the packet.
	my $body = pack "NN a4 N x" . ($size - $header - 24), 0x08000000, 0xfffffe00, $token, $id;
	if ($kind eq "udp") {
		push @packets, [$udp, $body, address($detail, $to)];
		next;
	}
	my $from = $ears[0];
	if ($kind eq "vip") { # IP_TRANSPARENT permits a source address that the host does not have
		$from = raw($icmp);
		($own6 ? setsockopt($from, 41, 75, 1) : setsockopt($from, 0, 19, 1)) && bind($from, address(0, $detail)) or die "sending from $detail: $!\n";
	}
	my $sum = unpack "%32n*", pack("CC x6", 8, 0) . "$body\0";
	$sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
	push @packets, [$from, pack("CCn x4", $echo, 0, ~$sum & 0xffff) . $body, address(0, $to)]; # the kernel corrects IPv6's sum
}

# A host that was heard is listening, so it needs only two more rounds.
my $interval = 0.05;
for (my ($left, $last) = ($seconds, 2); $left > 0 && $last > 0; $left -= $interval) {
	$last-- unless %expected;
	send $_->[0], $_->[1], MSG_DONTWAIT, $_->[2] for @packets;
	for (my $wait = $interval; $wait > 0;) {
		my $ready = "";
		vec($ready, fileno $_, 1) = 1 for @ears;
		(my $n, $wait) = select $ready, undef, undef, $wait; # Linux leaves the time that is left
		last if $n < 1;
		for my $ear (@ears) {
			while (defined recv $ear, my $packet, 64, MSG_DONTWAIT) {
				my ($mark, $id) = unpack "x$at a4 N", pack "a44", $packet;
				print "$id\n" if $mark eq $token && delete $expected{$id};
			}
		}
	}
}
