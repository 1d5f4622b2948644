package walk

import (
	"log"
	"os"
	"testing"
)

// TestMain keeps the verbs away from the user's own ssh configuration and known hosts.
func TestMain(m *testing.M) {
	home, err := os.MkdirTemp("", "walk-home-")
	if err == nil {
		err = os.Setenv("HOME", home)
	}
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(home) }() // it is in the temporary directory
	m.Run()
}
