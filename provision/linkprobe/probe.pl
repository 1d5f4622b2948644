# Sends packets and prints the IDs of those that it hears. Arguments: a token in hex,
# the seconds to wait, and orders: "ID" to expect, "ID,KIND,TO,SIZE,DETAIL" to send.
# Raw sockets hear what has passed the firewall, whoever has the port. Needs perl-base alone.
use strict;
use Socket;
my ($token, $seconds) = (pack("H*", shift), shift);
my @orders = map [split /,/], split " ", shift;
my %expected = map { $_->[0] => 1 } grep @$_ == 1, @orders;

# Both protocols have the token at byte 36: after 20 of IP, 8 of their own and 8 of VXLAN.
my $filter = pack "SCCL" x 4, 0x20, 0, 0, 36, 0x15, 0, 1, unpack("N", $token), 0x06, 0, 0, 64, 0x06, 0, 0, 0;
sub raw {
	socket(my $s, PF_INET, SOCK_RAW, shift) or die "raw socket: $!\n";
	setsockopt $s, SOL_SOCKET, 26, pack "S x![J] P", 4, $filter or die "SO_ATTACH_FILTER: $!\n";
	return $s;
}
my @ears = (raw(1), raw(17));
socket(my $udp, PF_INET, SOCK_DGRAM, 0) or die "socket: $!\n";

my @packets;
for (grep @$_ > 1, @orders) {
	my ($id, $kind, $to, $size, $detail) = @$_;
	# A network that no vxlan device has, so that one on this port drops the packet.
	my $body = pack "NN a4 N x" . ($size - 44), 0x08000000, 0xfffffe00, $token, $id;
	if ($kind eq "udp") {
		push @packets, [$udp, $body, pack_sockaddr_in($detail, inet_aton($to))];
		next;
	}
	my $from = $ears[0];
	if ($kind eq "vip") { # IP_TRANSPARENT permits a source address that the host does not have
		$from = raw(1);
		setsockopt($from, 0, 19, 1) && bind($from, pack_sockaddr_in(0, inet_aton($detail))) or die "sending from $detail: $!\n";
	}
	my $sum = unpack "%32n*", pack("CC x6", 8, 0) . "$body\0";
	$sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
	push @packets, [$from, pack("CCn x4", 8, 0, ~$sum & 0xffff) . $body, pack_sockaddr_in(0, inet_aton($to))];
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
				my ($mark, $id) = unpack "x36 a4 N", pack "a44", $packet;
				print "$id\n" if $mark eq $token && delete $expected{$id};
			}
		}
	}
}
