# Written by ha-install. Exits with 75 if the other balancers have gone on without this one: the HAProxy
# of one says so. Another that still knows it does not count, because that one may have left too.
use strict;
use Socket qw(:DEFAULT :addrinfo);
my $root = $ARGV[0] // "";

sub content {
	open my $file, "<", "$root$_[0]" or exit 0;
	local $/;
	return <$file>;
}

my $vrrp = content("/etc/keepalived/keepalived.conf");
my ($cluster) = $vrrp =~ /^# Written by ha-install for cluster (\S+)\.$/m or exit 0;
my ($name) = $vrrp =~ /^\s*router_id (\S+)/m or exit 0;
my ($peers) = $vrrp =~ /unicast_peer \{(.*?)\}/s or exit 0;
my ($port) = content("/etc/haproxy/haproxy.cfg") =~ /^\s*bind \S*:(\d+)/m or exit 0;

# Returns the HTTP status. HAProxy answers itself if the source port is 112.
sub ask {
	my (undef, $to) = getaddrinfo($_[0], $port, {flags => AI_NUMERICHOST, socktype => SOCK_STREAM});
	$to or return;
	my (undef, $from) = getaddrinfo("", 112, {flags => AI_PASSIVE, family => $to->{family}, socktype => SOCK_STREAM});
	socket(my $s, $to->{family}, SOCK_STREAM, 0) or return;
	setsockopt($s, SOL_SOCKET, SO_REUSEADDR, 1);
	$from && bind($s, $from->{addr}) && connect($s, $to->{addr}) or return;
	syswrite $s, "GET /$cluster/$name HTTP/1.0\r\n\r\n";
	return <$s> =~ m{^HTTP/\S+ (\d+)};
}

for my $peer (grep { !/^(127\.|::1$)/ } $peers =~ /^\s*(\S+)/mg) {
	next if fork // exit 0;
	alarm 2;
	my ($status) = ask($peer);
	exit($status == 410 ? 75 : 0);
}
my $left;
while (wait > 0) {
	$left = 1 if $? >> 8 == 75;
}
exit 0 unless $left;
print STDERR "the balancers have gone on without $name, so keepalived stays stopped; run ha-install status\n";
exit 75;
