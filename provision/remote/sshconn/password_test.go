package sshconn

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestAWrongPasswordIsTriedOnce(t *testing.T) {
	p := &Password{text: "hunter2"}
	var tries atomic.Int32
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			err := p.Try(fmt.Sprint("w-", i), "ops", func() error { tries.Add(1); return &host.SudoError{Reason: host.SudoWrongPassword} })
			if !strings.Contains(fmt.Sprint(err), "refused the password") {
				t.Error(err)
			}
		})
	}
	if all.Wait(); tries.Load() != 1 {
		t.Errorf("%d hosts counted a failed login", tries.Load())
	}
	if text := fmt.Sprintf("%v %+v %#[1]v", p, Config{SudoPassword: p}); strings.Contains(text, "hunter2") {
		t.Error(text)
	}
}
