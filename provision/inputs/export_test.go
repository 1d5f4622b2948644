package inputs

var RunsWithoutFirewall = runsWithoutFirewall
