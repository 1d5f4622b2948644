package alert

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
)

// Message is what one request tells a receiver.
type Message struct {
	Cluster string
	From    string // the master that sends it
	At      time.Time
	Notices []Notice
}

// KindTest is the kind of the alert in a Test.
const KindTest = "test"

// Test returns the message by which a master proves that it reaches a receiver.
func Test(cluster, from string, at time.Time) Message {
	test := Alert{Kind: KindTest, Host: from, Severity: Info, Text: from + " can send alerts to this receiver. Nothing is wrong."}
	return Message{cluster, from, at, []Notice{{Alert: test, Began: at}}}
}

// Body returns the message in a format, without the secrets that package redact knows.
func (m Message) Body(format inventory.AlertFormat) ([]byte, error) {
	switch format {
	case inventory.AlertsAlertmanager:
		return encode(m.forAlertmanager())
	case inventory.AlertsSlack:
		return encode(map[string]string{"text": m.forChat()})
	case inventory.AlertsJSON:
		return encode(m.plain())
	}
	return nil, fmt.Errorf("unknown format %q", format)
}

func encode[T any](document T) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(document)
	return redact.Bytes(out.Bytes()), err
}

func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// plainMessage is public: the manual describes it.
type plainMessage struct {
	Schema  int          `json:"schema"`
	Cluster string       `json:"cluster"`
	From    string       `json:"from"`
	Time    time.Time    `json:"time"`
	Alerts  []plainAlert `json:"alerts"`
}

type plainAlert struct {
	ID       string    `json:"id"`
	Status   string    `json:"status"`
	Kind     string    `json:"kind"`
	Severity Severity  `json:"severity"`
	Host     string    `json:"host,omitempty"`
	Text     string    `json:"text"`
	Command  string    `json:"command,omitempty"`
	RunOn    string    `json:"runOn,omitempty"`
	Note     string    `json:"note,omitempty"`
	Began    time.Time `json:"began"`
	Ended    time.Time `json:"ended,omitzero"`
}

func (m Message) plain() plainMessage {
	out := plainMessage{Schema: 1, Cluster: m.Cluster, From: m.From, Time: stamp(m.At)}
	for _, n := range m.Notices {
		a := plainAlert{
			ID: strings.TrimRight(n.Key(), "/"), Status: "firing", Kind: n.Kind, Severity: n.Severity, Host: n.Host, Text: n.Text,
			Command: n.Command, RunOn: n.RunOn, Note: n.Note, Began: stamp(n.Began),
		}
		if !n.Firing() {
			a.Status, a.Ended = "resolved", stamp(n.Ended)
		}
		out.Alerts = append(out.Alerts, a)
	}
	return out
}

// Alertmanager ends an alert by itself at its endsAt. That is far away, because masters that have died cannot repeat it.
const (
	alertLifetime = 24 * time.Hour
	testLifetime  = 5 * time.Minute
)

// postableAlert is the type of that name in Alertmanager's OpenAPI. The labels identify an alert, so they lack the sender.
type postableAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

func (m Message) forAlertmanager() (all []postableAlert) {
	for _, n := range m.Notices {
		a := postableAlert{
			Labels: withoutEmpty(map[string]string{
				"alertname": alertName(n.Kind), "cluster": m.Cluster, "severity": string(n.Severity), "host": n.Host, "part": n.Part,
			}),
			Annotations: withoutEmpty(map[string]string{
				"summary": n.Text, "description": n.advice(func(command string) string { return command }), "sender": m.From,
			}),
			StartsAt: stamp(n.Began), EndsAt: stamp(m.At.Add(alertLifetime)),
		}
		if n.Kind == KindTest {
			a.EndsAt = stamp(m.At.Add(testLifetime))
		} else if !n.Firing() {
			a.EndsAt = stamp(n.Ended)
		}
		if a.EndsAt.Before(a.StartsAt) { // two masters' clocks differ, and Alertmanager would reject that
			a.StartsAt = a.EndsAt
		}
		all = append(all, a)
	}
	return all
}

func withoutEmpty(fields map[string]string) map[string]string {
	maps.DeleteFunc(fields, func(_, value string) bool { return value == "" })
	return fields
}

// alertName turns master-down into HaInstallMasterDown.
func alertName(kind string) string {
	name := "HaInstall"
	for word := range strings.FieldsFuncSeq(kind, func(r rune) bool { return r == '-' }) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

// advice is the command and the note, a line each.
func (n Notice) advice(quote func(string) string) string {
	var lines []string
	if n.RunOn != "" {
		lines = append(lines, "Run as root on "+n.RunOn+": "+quote(n.Command))
	} else if n.Command != "" {
		lines = append(lines, "Run: "+quote(n.Command))
	}
	return strings.TrimSpace(strings.Join(append(lines, n.Note), "\n"))
}

// mostInChat keeps the loss of a whole rack readable.
const mostInChat = 10

// chatEscapes are the three characters with which Slack marks links and mentions.
var chatEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func (m Message) forChat() string {
	rank := func(n Notice) int {
		if !n.Firing() {
			return 2
		}
		return slices.Index([]Severity{Critical, Warning}, n.Severity)
	}
	notices := slices.SortedStableFunc(slices.Values(m.Notices), func(a, b Notice) int { return cmp.Compare(rank(a), rank(b)) })
	var parts []string
	for _, n := range notices[:min(len(notices), mostInChat)] {
		parts = append(parts, m.chatText(n))
	}
	if len(notices) > mostInChat {
		var more []string
		for _, n := range notices[mostInChat:] {
			more = append(more, strings.TrimSpace(n.word()+" "+n.Kind+" "+n.Host))
		}
		parts = append(parts, "Also: "+strings.Join(more, ", "))
	}
	return chatEscapes.Replace(strings.Join(parts, "\n\n"))
}

func (n Notice) word() string {
	switch {
	case !n.Firing():
		return "RESOLVED"
	case n.Kind == KindTest:
		return "TEST"
	}
	return strings.ToUpper(string(n.Severity))
}

func (m Message) chatText(n Notice) string {
	head := fmt.Sprintf("*%s %s*", n.word(), m.Cluster)
	if !n.Firing() {
		return fmt.Sprintf("%s after %s: %s", head, max(n.Ended.Sub(n.Began), 0).Round(time.Second), n.Text)
	}
	return strings.TrimSpace(head + ": " + n.Text + "\n" + n.advice(func(command string) string { return "`" + command + "`" }))
}
