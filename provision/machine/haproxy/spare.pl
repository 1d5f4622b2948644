# Suspends the checks of a server that gets nobody new, until it has been replaced.
# SOCKET is the admin socket, and SERVER is BACKEND/NAME. The argument is the limit in seconds.
# Without it, the program only resumes the checks.
use strict;
use POSIX qw(ECONNREFUSED);
use Socket qw(:DEFAULT IPPROTO_TCP TCP_QUICKACK getaddrinfo);
$SIG{PIPE} = "IGNORE";

sub ask {
	alarm 10;
	socket(my $s, PF_UNIX, SOCK_STREAM, 0) or return;
	connect($s, pack_sockaddr_un($ENV{SOCKET})) && syswrite $s, "$_[0]\n" or return;
	my @answer = <$s>;
	return @answer;
}

# The balancer of an earlier release has no agent.
sub checks { ask("$_[0] $_ $ENV{SERVER}") for qw(health agent) }

# Returns the server's line of "show stat", by column.
sub server {
	my ($head, @lines) = ask("show stat -1 4 -1");
	for (@lines) {
		s/"[^"]*"//g; # a check's text may have commas
		my %row;
		@row{split /,/, $head} = split /,/;
		return %row if "$row{'# pxname'}/$row{svname}" eq $ENV{SERVER};
	}
	return;
}

# Returns "open", "closed" or "silent". The limit leaves time to repeat a lost packet. A reset takes
# the place of the handshake's last packet, so the server logs nothing.
sub port {
	my (undef, $to) = getaddrinfo($_[0] =~ /^\[?(.*?)\]?:(\d+)$/);
	socket(my $s, $to->{family}, SOCK_STREAM, 0) or return "silent";
	setsockopt($s, SOL_SOCKET, SO_SNDTIMEO, pack("l!l!", 1, 500_000));
	setsockopt($s, SOL_SOCKET, SO_LINGER, pack("ii", 1, 0));
	setsockopt($s, IPPROTO_TCP, TCP_QUICKACK, 0);
	return connect($s, $to->{addr}) ? "open" : $! == ECONNREFUSED ? "closed" : "silent";
}

# The count of its clients would not show the end: a process from before a reload may have more.
my ($leaving, $gone);
for (my $end = time + $ARGV[0]; time < $end; select undef, undef, undef, 0.2) {
	my %server = server();
	next if !$leaving && $server{status} =~ /^UP/; # it has not been told to stop yet
	$leaving = $server{status} =~ /^(DRAIN|NOLB)/;
	last unless $leaving;
	checks("disable");
	my $port = port($server{addr});
	last if $gone && $port eq "open"; # this is the next process
	$gone = $port ne "open";
	last if $port eq "silent";
}
# Else the former process's health would still count, and the agent could send clients to the next too early.
ask("set server $ENV{SERVER} health down") if $gone;
checks("enable");
exit 0;
