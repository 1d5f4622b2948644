package inventory

import (
	"fmt"
	"strings"
	"testing"
)

func TestAlertsAreValidated(t *testing.T) {
	const chat = "{name: chat, format: slack, urlFile: url}"
	for alerts, want := range map[string]string{
		"{receivers: [" + chat + "], heartbeat: {urlFile: url}, metricsPort: 2377}": "<nil>",
		"{receivers: [" + chat + ", " + chat + "]}":                                 `receivers[1].name: "chat" is taken`,
		"{receivers: [{name: heartbeat, format: json, urlFile: url}]}":              `"heartbeat" is taken`,
		"{receivers: [{name: chat, format: slak, urlFile: url}]}":                   "did you mean slack?",
		"{receivers: [{name: chat, format: slack}]}":                                "urlFile: missing",
		"{heartbeat: {urlFile: 'https://example.com/the-token'}}":                   "is a URL",
		"{metricsPort: 2379}":  "2379 is taken by etcd",
		"{metricsPort: 70000}": "70000 is not a port",
	} {
		_, _, err := Parse("f", append(Example(), "  alerts: "+alerts+"\n"...))
		if said := fmt.Sprint(err); !strings.Contains(said, want) || strings.Contains(said, "the-token") {
			t.Errorf("%s: %s, want %s", alerts, said, want)
		}
	}
}
