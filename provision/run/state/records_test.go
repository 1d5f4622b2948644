package state

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// pinned returns a test that a record is at path, and is written as it is stored.
func pinned[T any](r Record[T], path, stored string) func(*testing.T) {
	return func(t *testing.T) {
		value, err := r.Decode([]byte(stored))
		if value == nil || err != nil {
			t.Fatalf("decoded %v, %v", value, err)
		}
		f, err := r.File(*value)
		if err != nil || f.Path != path || f.Mode != 0o600 || string(f.Content) != stored {
			t.Errorf("%s with mode %o, %v:\n%s\nwant %s:\n%s", f.Path, f.Mode, err, f.Content, path, stored)
		}
	}
}

const storedEndpoint = `{"from":{"endpoint":{"host":"a.example","port":6443},"loadBalancer":{"vip":"192.0.2.10"}},` +
	`"to":{"endpoint":{"host":"b.example"},"loadBalancer":{}},"stage":"moved","reversals":1}`

// storedNote leaves the manifest's bytes to the tests of backups.
func storedNote(t *testing.T) string {
	manifest, err := json.Marshal(backup.Manifest{Cluster: "prod"})
	if err != nil {
		t.Fatal(err)
	}
	return `{"token":"prod-2","former":"prod-1","verb":"recover","from":"cp-2","by":"ops","way":"survivor","sha256":"5e","bytes":4096,` +
		`"manifest":` + string(manifest) + `,"lost":["cp-3"],"bump":1000,"initialCluster":"cp-1=https://192.0.2.1:2380",` +
		`"before":"a1b2c3d4e5f60718","revision":1042,"loss":{"from":"2027-01-05T09:00:00Z","to":"2027-01-05T09:30:00Z","revisions":-1},` +
		`"began":"2027-01-05T09:30:00Z","done":true,"givenUp":true,"onto":true,"made":true,"after":"b1b2c3d4e5f60718"}`
}

// storedRotation has new keys each time, so that no private key lies in the repository.
func storedRotation(t *testing.T) string {
	old, err := pki.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	r, err := pki.NewRotation(old, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	r.Finishing = true
	stored, err := r.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return string(stored)
}

func TestRecordsKeepTheirPathsAndBytes(t *testing.T) {
	const (
		owed     = "/var/lib/ha-install/owed/"
		shutdown = `{"at":"2027-01-05T09:30:00Z","by":"ops","command":"ha-install shutdown","serial":2}`
	)
	for name, test := range map[string]func(*testing.T){
		"restore":  pinned(RestoreRecord, "/var/lib/ha-install/restore.json", storedNote(t)),
		"rotation": pinned(RotationRecord, owed+"ca-rotation.json", storedRotation(t)),
		"endpoint": pinned(EndpointRecord, owed+"endpoint.json", storedEndpoint),
		"reboot": pinned(RebootRecord, owed+"reboot.json",
			`{"named":["a"],"turns":[{"host":"a","boot":"a1","finished":true,"updated":true,"script":"5e"}]}`),
		"maintenance": pinned(MaintenanceRecord, owed+"maintenance.json",
			`{"serial":3,"hosts":[{"host":"cp-3","by":"ops","at":"2027-01-05T09:30:00Z","reason":"disk"}]}`),
		"shutdown":  pinned(ShutdownRecord, owed+"shutdown.json", shutdown),
		"start":     pinned(StartRecord, owed+"started.json", shutdown),
		"addresses": pinned(AddressRecord, owed+"addresses.json", `{"former":{"cp-1":["192.0.2.1"]}}`),
	} {
		t.Run(name, test)
	}
}

// damaged returns what a record makes of a file that was cut short.
func damaged[T any](r Record[T]) string {
	value, err := r.Decode([]byte("{"))
	text := "missing"
	if value != nil {
		text = "present"
	}
	if err != nil {
		text += ": " + strings.ReplaceAll(err.Error(), r.Path, "PATH")
	}
	return text
}

func TestWhatADamagedRecordCountsAs(t *testing.T) {
	const cut, copyIt = "unexpected end of JSON input", "\nrun: copy that file from another master"
	for name, row := range map[string]struct{ got, want string }{
		"restore":  {damaged(RestoreRecord), "missing: PATH: " + cut},
		"rotation": {damaged(RotationRecord), "missing: PATH is damaged: it is not a CA rotation in JSON" + copyIt},
		"endpoint": {damaged(EndpointRecord), "missing: PATH is damaged: " + cut + copyIt},
		"reboot": {damaged(RebootRecord), "present: PATH is damaged: " + cut +
			"\nrun: delete that file on the masters, then name the hosts that still need their reboot"},
		"maintenance": {damaged(MaintenanceRecord), "missing"},
		"shutdown":    {damaged(ShutdownRecord), "present"},
		"start":       {damaged(StartRecord), "present"},
		"addresses":   {damaged(AddressRecord), "present"},
		"applied":     {damaged(AppliedRecord), "missing"},
	} {
		if row.got != row.want {
			t.Errorf("%s: %q, want %q", name, row.got, row.want)
		}
	}
}

func TestFilesWithKeysAreSecret(t *testing.T) {
	if !RotationRecord.secret {
		t.Error("the record of a rotation holds the new CAs' keys")
	}
	for content, want := range map[string]bool{
		"-----BEGIN EC PRIVATE KEY-----": true, "user:\n  client-key-data: a2V5": true, "-----BEGIN CERTIFICATE-----": false,
	} {
		if got := (host.File{Content: []byte(content)}).IsSecret(); got != want {
			t.Errorf("%q: secret is %t", content, got)
		}
	}
}
