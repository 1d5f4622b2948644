# Gives answered UDP flows to the addresses in @ARGV one more second to live, and
# prints how many it found. It speaks ctnetlink: "conntrack --update" fails with
# ENOBUFS on a few thousand flows.
use strict;
use Socket qw(inet_pton AF_INET AF_INET6 SOCK_RAW);
use constant {
	AF_NETLINK => 16, NETLINK_NETFILTER => 12, NLMSG_ERROR => 2, NLMSG_DONE => 3,
	REQUEST => 1, DUMP => 0x300, NESTED => 0x8000, CT_NEW => 0x100, CT_GET => 0x101,
	TUPLE_REPLY => 2, STATUS => 3, TIMEOUT => 7, TUPLE_IP => 1, TUPLE_PROTO => 2,
	V4_SRC => 1, V6_SRC => 3, PROTO_NUM => 1, UDP => 17, SEEN_REPLY => 2,
};

sub attributes {
	my ($bytes, @by_type) = @_;
	while (length $bytes) {
		my ($length, $type) = unpack "SS", $bytes;
		$by_type[$type & 0xff] = substr substr($bytes, 0, ($length + 3) & ~3, ""), 4, $length - 4;
	}
	return @by_type;
}

sub attribute { return pack "SSa*", 4 + length $_[1], @_ }

socket my $kernel, AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER or die "conntrack: $!\n";

sub request {
	my ($type, $flags, $family, $body) = @_;
	send $kernel, pack("LSSx8Cx3a*", 20 + length $body, $type, $flags, $family, $body), 0 or die "conntrack: $!\n";
}

my %wanted = map { inet_pton(/:/ ? AF_INET6 : AF_INET, $_) => 1 } @ARGV;
my $mentioned = join "|", map { quotemeta } keys %wanted;
my ($messages, $found, @updates) = ("", 0);
request(CT_GET, REQUEST | DUMP, 0, "");
while (1) {
	length $messages or sysread $kernel, $messages, 65536 or die "conntrack: $!\n";
	my ($length, $type) = unpack "LS", $messages;
	my ($family, $body) = unpack "x16Cx3a*", substr $messages, 0, $length, "";
	last if $type == NLMSG_DONE;
	die "conntrack: the kernel does not list its flows\n" if $type == NLMSG_ERROR;
	next if $body !~ /$mentioned/;
	my @flow = attributes($body);
	my @reply = attributes($flow[TUPLE_REPLY]);
	next if !$wanted{(attributes($reply[TUPLE_IP]))[$family == AF_INET ? V4_SRC : V6_SRC]};
	next if ord((attributes($reply[TUPLE_PROTO]))[PROTO_NUM]) != UDP || !(unpack("N", $flow[STATUS]) & SEEN_REPLY);
	$found++;
	next if unpack("N", $flow[TIMEOUT]) <= 1;
	push @updates, [$family, attribute(NESTED | TUPLE_REPLY, $flow[TUPLE_REPLY]) . attribute(TIMEOUT, pack "N", 1)];
}
request(CT_NEW, REQUEST, @$_) for @updates;
print "$found\n";
