package backupcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

const (
	claim  = "persistentvolumeclaims/shop/data"
	prices = "configmaps/shop/prices"
	day    = 24 * time.Hour
)

func wantAll(t *testing.T, said string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(said, text) {
			t.Errorf("%q is not said:\n%s", text, said)
		}
	}
}

func choosing(revision int64) ObjectFlags { return ObjectFlags{deletions: []int64{revision}} }

func command(revision int64) string {
	return fmt.Sprintf("(revision %d): the same command with --deletion %[1]d", revision)
}

func TestAClaimThatWasMadeAgainAndDeleted(t *testing.T) {
	t.Parallel()
	for _, between := range []time.Duration{time.Minute, 5 * time.Hour, 3 * day} {
		p := pastOf(t, between+time.Hour)
		p.put(claim, "data")
		p.backUp()
		first := p.remove(claim)
		p.put(claim, "empty")
		got, said := p.undo(ObjectFlags{}, "persistentvolumeclaim/data")
		if got != "PersistentVolumeClaim shop/data=data" {
			t.Fatalf("%s\n%s", got, said)
		}
		wantAll(t, said, fmt.Sprint("the same command with --deletion ", first))

		p.pass(between)
		p.pass(50 * time.Minute)
		second := p.remove(claim)
		if got, said = p.undo(ObjectFlags{}, "persistentvolumeclaim/data"); got != "" {
			t.Errorf("after %s it takes %s", between, got)
		}
		wantAll(t, said, "several deletions fit", command(first), command(second))
		for revision, want := range map[int64]string{first: "=data", second: "=empty"} {
			if got, said = p.undo(choosing(revision), "persistentvolumeclaim/data"); !strings.HasSuffix(got, want) {
				t.Errorf("--deletion %d takes %q\n%s", revision, got, said)
			}
		}
		_, said = p.undo(choosing(second+1), "persistentvolumeclaim/data")
		wantAll(t, said, fmt.Sprint("no deletion of the selection at revision ", second+1))
	}
}

func TestANamespaceThatWasDeletedTwice(t *testing.T) {
	t.Parallel()
	const shop = "namespaces/shop"
	for name, row := range map[string]struct {
		between func(*past)
		doubt   string
	}{
		"it is nearly empty":    {func(p *past) { p.put(shop, "second") }, "lacked configmaps shop/prices"},
		"its claim is new":      {func(p *past) { p.put(shop, "second"); p.put(prices, "new"); p.put(claim, "empty") }, "may lack its data"},
		"its restore broke off": {func(p *past) { p.putRestored(shop, "second"); p.putRestored(claim, "data") }, "lacked configmaps shop/prices"},
		"it was restored": {func(p *past) {
			p.putRestored(shop, "second")
			p.putRestored(prices, "new")
			p.putRestored(claim, "data")
		}, ""},
		"it was used for days": {func(p *past) { p.put(shop, "second"); p.pass(2 * day) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := pastOf(t, 3*day)
			p.put(prices, "old")
			p.put(claim, "data")
			p.backUp()
			first := p.remove(shop)
			row.between(p)
			second := p.remove(shop)
			got, said := p.undo(ObjectFlags{})
			if strings.HasPrefix(got, "Namespace shop=second") != (row.doubt == "") {
				t.Errorf("it takes %q", got)
			}
			wantAll(t, said, "deleted 2 times", command(first), fmt.Sprintf("(revision %d)", second), row.doubt)
			got, said = p.undo(choosing(first))
			if got != "Namespace shop=first, ConfigMap shop/prices=old, PersistentVolumeClaim shop/data=data" {
				t.Errorf("the first deletion gives %q", got)
			}
			wantAll(t, said, fmt.Sprint(command(second), " in place of --deletion ", first))
		})
	}
}

func TestDeletionsAroundAGapInTheLog(t *testing.T) {
	t.Parallel()
	p := pastOf(t, 6*time.Hour)
	p.put(prices, "old")
	p.put(claim, "data")
	p.put("configmaps/shop/lost", "x")
	p.backUp()
	before := p.remove(prices)
	p.pass(time.Hour)
	p.unlogged = true
	first := p.remove("configmaps/shop/lost")
	p.pass(time.Hour)
	gap := fmt.Sprintf("the log of changes lacks revisions %d to %d, between ", first, p.revision)
	p.unlogged = false
	p.backUp()
	p.pass(3*time.Hour + 30*time.Minute)
	after := p.remove(claim)

	got, said := p.undo(ObjectFlags{}, "configmap/prices")
	if got != "ConfigMap shop/prices=old" {
		t.Errorf("before the gap: %q", got)
	}
	wantAll(t, said, gap)
	if got, said = p.undo(ObjectFlags{}, "persistentvolumeclaim/data"); got != "PersistentVolumeClaim shop/data=data" {
		t.Errorf("after the gap: %q\n%s", got, said)
	}
	_, said = p.undo(ObjectFlags{}, "configmap/lost")
	wantAll(t, said, "no source reaches back", gap)

	var text, data bytes.Buffer
	var listed DeletedOutput
	u := p.search(ObjectFlags{})
	p.check(u.listDeleted(u.c.Context(), &text, "text"))
	wantAll(t, text.String(), "configmaps/prices", "persistentvolumeclaims/data", gap)
	p.check(u.listDeleted(u.c.Context(), &data, "json"))
	p.check(json.Unmarshal(data.Bytes(), &listed))
	if len(listed.Deleted) != 2 || listed.Deleted[0].Revision != before || listed.Deleted[1].Revision != after || len(listed.Unseen) != 1 {
		t.Error(data.String())
	}
}

func TestABackupThatIsOlderThanTheLog(t *testing.T) {
	t.Parallel()
	p := pastOf(t, 5*time.Hour)
	p.unlogged = true
	p.put(prices, "old")
	p.backUp()
	gap := fmt.Sprintf("lacks revisions %d to %[1]d", p.revision+1)
	p.pass(time.Hour)
	p.unlogged = false
	p.backUp()
	p.remove(prices)
	for range 3 {
		p.pass(time.Hour)
		p.backUp()
	}
	if got, said := p.undo(ObjectFlags{}, "configmap/prices"); got != "ConfigMap shop/prices=old" {
		t.Errorf("%q\n%s", got, said)
	}
	var out bytes.Buffer
	u := p.search(ObjectFlags{})
	p.check(u.listDeleted(u.c.Context(), &out, "text"))
	wantAll(t, out.String(), "configmaps/prices", gap)
}

// The log shows the last deletion, but no backup leads to it.
func TestAnEarlierDeletionDoesNotStandInForTheLast(t *testing.T) {
	t.Parallel()
	p := pastOf(t, time.Hour)
	p.put(prices, "old")
	p.backUp()
	first := p.remove(prices)
	p.unlogged = true
	p.put(prices, "new")
	p.unlogged = false
	second := p.remove(prices)
	got, said := p.undo(ObjectFlags{}, "configmap/prices")
	if got != "" {
		t.Errorf("it takes %s", got)
	}
	wantAll(t, said, "its last deletion cannot be undone", command(first), fmt.Sprintf("(revision %d)", second))
}
