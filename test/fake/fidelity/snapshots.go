package fidelity

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

func snapshotFiles() Claim {
	return Claim{
		"a master saves and reads a snapshot, lists it, and continues a file that it receives",
		[]string{"sh ... snapshot-survey", "sh ... snapshot-inspect", "sh ... snapshot-progress", "sh ... ha-install-holdings"}, saveAndReceive,
		"saved true, whole true, keys listed true, draft true, committed done, held true, sent done, idle 0, part 0 then 2, " +
			"wrong sum exit 43, accepted done text, linked done text, removed false",
	}
}

func saveAndReceive(ctx context.Context, s *Scene) string {
	const store, name, file = scratch + "/store", "2026-01-02T03-04-05Z", scratch + "/received.db"
	const draft = store + "/." + name + ".part"
	do := func(in io.Reader, out io.Writer, args ...string) ([]byte, error) {
		return s.Host.Run(ctx, host.Command{Argv: append([]string{"bash", "-c", shell.Text("ferry/ferry.sh"), args[0]}, args...), Stdin: in, Stdout: out})
	}
	ends := func(args ...string) string {
		_, err := do(nil, nil, args...)
		return seen(err)
	}
	firstWord := func(args ...string) string {
		out, _ := do(nil, nil, args...) // a failure prints no word
		word, _, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
		return word
	}
	ask := func(script string, args ...string) string {
		out, err := s.Host.Query(ctx, append([]string{"sh", "-c", script}, args...)...)
		return string(out) + seen(err)
	}
	receive := func(offset int, text string) {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write([]byte(text)) // a buffer takes every write
		_ = w.Close()
		_, _ = do(&packed, io.Discard, "receive", file, strconv.Itoa(offset), "gzip") // the next call shows what has arrived
	}
	listed := func() bool {
		return strings.Contains(ask(shell.Text("ferry/survey.sh"), "snapshot-survey", scratch+"/restore", store), "path "+store+"/")
	}

	size := firstWord("save", "https://127.0.0.1:2379", "/etc/kubernetes/pki/etcd", draft+"/snapshot.db", "0")
	found := map[string]string{}
	for line := range strings.Lines(ask(shell.Text("ferry/inspect.sh"), "snapshot-inspect", draft+"/snapshot.db", "summary")) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		found[key] = value
	}
	whole := found["database"] == found["trailer"] && found["revision"] != "" && found["member"] != ""
	all := fmt.Sprintf("saved %t, whole %t", size == found["size"], whole)
	all += fmt.Sprintf(", keys listed %t", listsKeys(ask(shell.Text("ferry/inspect.sh"), "snapshot-inspect", draft+"/snapshot.db", "revisions")))
	all += fmt.Sprintf(", draft %t, committed %s", listed(), ends("commit", draft, store+"/"+name))
	held := ask(shell.Text("schedule/holdings.sh"), "ha-install-holdings", store)
	all += fmt.Sprintf(", held %t", strings.Contains(held, "file "+size+" "+name+"/snapshot.db\n"))
	_, err := do(nil, io.Discard, "send", store+"/"+name+"/snapshot.db", "4096")
	idle, _, _ := strings.Cut(ask(shell.Text("ferry/measure.sh"), "snapshot-progress", store), "\n")
	all += fmt.Sprintf(", sent %s, idle %s, part %s", seen(err), idle, firstWord("begin", file, "4"))

	sum := fmt.Sprintf("%x", sha256.Sum256([]byte("text")))
	receive(0, "te")
	all += fmt.Sprintf(" then %s, wrong sum %s", firstWord("begin", file, "4"), ends("accept", file, sum))
	firstWord("begin", file, "4")
	receive(0, "te")
	receive(2, "xt")
	all += fmt.Sprintf(", accepted %s %s", ends("accept", file, sum), s.read(ctx, file))
	all += fmt.Sprintf(", linked %s %s", ends("link", file, file+"2", sum), s.read(ctx, file+"2"))
	ends("remove", store+"/"+name, file, file+"2")
	return all + fmt.Sprintf(", removed %t", listed())
}

// listsKeys reports whether the text begins with a compressed list of keys that reaches its last line.
func listsKeys(text string) bool {
	packed, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text[:strings.LastIndex(text, "\n")+1])))
	if err != nil {
		return false
	}
	list, err := io.ReadAll(packed)
	return err == nil && bytes.HasSuffix(list, []byte("\nend\n"))
}
