# Cuts the old HAProxy's sessions to servers that the new one finds down.
# Arguments: the admin socket and the backend. After a reload, only a connection
# from before it reaches the old process.
use strict;
use Socket;
my ($socket, $backend) = @ARGV;
$SIG{PIPE} = "IGNORE";

sub dial {
	socket(my $s, PF_UNIX, SOCK_STREAM, 0) or return;
	return connect($s, pack_sockaddr_un($socket)) ? $s : undef;
}

# Returns the answer up to the next prompt, or to the end.
sub ask {
	my ($s, $order) = @_;
	my $answer = "";
	return $answer unless $s && syswrite $s, "$order\n";
	alarm 30;
	1 while $answer !~ /\n> \z/ && sysread $s, $answer, 65536, length $answer;
	return $answer;
}

my $old = dial();
ask($old, "prompt");
my ($pid) = ask($old, "show info") =~ /^Pid: (\d+)/m;
exit 0 if fork;
exit 0 unless $pid;

my $began = time;
while (my $info = ask($old, "show info")) {
	select undef, undef, undef, 0.25;
	if ($info !~ /^Stopping: 1/m) {
		last if time - $began > 120; # no reload came
		next;
	}
	my %sessions; # by server; "shutdown sessions server" refuses a stopping backend
	for (split /\n/, ask($old, "show sess")) {
		push @{$sessions{$2}}, $1 if /^(0x[0-9a-f]+):.* be=\Q$backend\E srv=(\S+)/;
	}
	last unless %sessions;
	# All proxies: by its name, HAProxy would find the frontend, which has no servers.
	for (split /\n/, ask(dial(), "show stat -1 4 -1")) {
		my ($proxy, $server, $status) = (split /,/)[0, 1, 17];
		next unless $proxy eq $backend && $status =~ /^DOWN/;
		ask($old, "shutdown session $_") for @{$sessions{$server} || []};
	}
}
