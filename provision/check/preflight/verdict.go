package preflight

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// verdict is a finding before it has a host and a name.
type verdict struct {
	Severity          Severity
	Seen, Wanted, Fix string
	packages          string // see Finding
	optional          bool   // see Finding
}

func ok(seen string, args ...any) []verdict {
	return []verdict{{Severity: OK, Seen: fmt.Sprintf(seen, args...)}}
}

func warn(seen, wanted, fix string) []verdict {
	return []verdict{{Warning, seen, wanted, fix, "", false}}
}

// mention is a warning whose fix may not be needed at all.
func mention(seen, wanted, fix string) []verdict {
	return []verdict{{Warning, seen, wanted, fix, "", true}}
}

func fail(seen, wanted, fix string) []verdict {
	return []verdict{{Error, seen, wanted, fix, "", false}}
}

// joinUpTo joins up to n items and says how many more there are.
func joinUpTo(items []string, n int) string {
	if len(items) <= n {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:n], ", "), len(items)-n)
}

// brief shortens an error to one table line and drops any script that it quotes.
func brief(err error) string {
	const longest = 200
	if errors.Is(err, context.DeadlineExceeded) {
		return "no answer in time"
	}
	text := err.Error()
	if run, ok := errors.AsType[*host.RunError](err); ok {
		text = fmt.Sprintf("exit code %d: %s", run.Code, run.Stderr)
	}
	if text = oneLine(text); len(text) > longest {
		text = "... " + strings.ToValidUTF8(text[len(text)-longest:], "")
	}
	return text
}
