package sshjump

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestOnlyACommandThatForwardsIsAJump(t *testing.T) {
	for command, want := range map[string]string{
		"ssh -W %h:%p u@203.0.113.5":                            "u@203.0.113.5",
		"exec /usr/bin/ssh -q gate -W '[%h]:%p'":                "gate",
		"ssh -o StrictHostKeyChecking=no -qW %h:%p -p22 -l u g": "u@g:22",
		"ssh -W %h:%p -p 2222 2001:db8::5":                      "[2001:db8::5]:2222",
		"ssh -W %h:%p -i key gate":                              "",
		"ssh -W %h:%p -o IdentityFile=key gate":                 "",
		"ssh -W other:22 gate":                                  "",
		"ssh gate nc %h %p":                                     "",
		"ssh -W %h:%p $(pick)":                                  "",
		"ssh -W %h:%p -p 70000 gate":                            "",
		"nc %h %p":                                              "",
		"":                                                      "",
	} {
		if jump, ok := FromProxyCommand(command); jump.String() != want || ok != (want != "") {
			t.Errorf("%q: got %q, %t; want %q", command, jump, ok, want)
		}
	}
}

func TestTheOrderOfTheOptionsDoesNotMatter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"-W %h:%p", "-p 2222", "u@gate", "-q", "-o LogLevel=ERROR"}
	for range 200 {
		random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
		command := "ssh " + strings.Join(parts, " ")
		if jump, _ := FromProxyCommand(command); jump != (Jump{"u", "gate", 2222}) {
			t.Fatalf("%q: got %+v", command, jump)
		}
		if _, ok := FromProxyCommand(command + " -F other"); ok {
			t.Fatalf("%q with its own configuration is taken for a jump", command)
		}
	}
}
