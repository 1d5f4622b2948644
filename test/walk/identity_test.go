package walk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const keepItSafe = "keep a copy in a safe place"

// identity returns the file that all masters must have.
func (o *Operator) identity() string {
	o.t.Helper()
	first := o.World.Host(o.Current().ControlPlanes()[0].Name).Files[backup.IdentityPath]
	for _, ih := range o.Current().ControlPlanes() {
		f := o.World.Host(ih.Name).Files[backup.IdentityPath]
		if backup.ParseIdentity(f.Content).None() || f.Mode != 0o600 || !bytes.Equal(f.Content, first.Content) {
			o.t.Fatalf("%s lacks the cluster's identity, or has it with mode %o", ih.Name, f.Mode)
		}
	}
	return string(first.Content)
}

// dropIdentity makes the cluster one of an earlier release.
func (o *Operator) dropIdentity() {
	for _, ih := range o.Current().ControlPlanes() {
		delete(o.World.Host(ih.Name).Files, backup.IdentityPath)
	}
}

// kept returns the content of the files on the operator's machine.
func (o *Operator) kept() (all []string) {
	o.t.Helper()
	files, _ := filepath.Glob(filepath.Join(o.Identities, "*"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		info, statErr := os.Stat(file)
		if err != nil || statErr != nil || info.Mode().Perm() != 0o600 {
			o.t.Fatalf("%s: %v, %v, %v", file, info, err, statErr)
		}
		all = append(all, string(content))
	}
	return all
}

// inDirectory runs a verb of backup on the directory that the other verbs use.
func (o *Operator) inDirectory(line string) {
	o.t.Helper()
	o.must("backup " + line + " --directory " + o.World.TempDir())
}

// create runs backup create as a user does, and returns the backup.
func (o *Operator) create(flags string) backup.Entry {
	o.t.Helper()
	o.inDirectory("create INVENTORY" + flags)
	if o.changed {
		o.t.Error("backup create has changed the cluster")
	}
	e := o.newestLocal()
	o.keep(e.Path)
	o.books.backups[e.Name()] = o.books.backups[e.Path]
	return e
}

func (o *Operator) newestLocal() backup.Entry {
	o.t.Helper()
	all, err := backup.In(o.World.TempDir(), o.Current().Metadata.Name).List()
	if err != nil || len(all) == 0 {
		o.t.Fatalf("no backup: %v", err)
	}
	return all[0]
}

func (o *Operator) plansChanges(line string) {
	o.t.Helper()
	if err := o.Run("ha-install "+line, o.Current(), Kill{}); !errors.Is(err, exitcode.ErrChanges) {
		o.t.Fatalf("%s: %v", line, err)
	}
}

func (o *Operator) loseAllHosts() {
	for _, ih := range o.Current().Spec.Hosts {
		o.Reinstall(ih.Name)
	}
}

// loseHome gives the operator a directory that cannot be made.
func (o *Operator) loseHome() {
	file := filepath.Join(o.t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		o.t.Fatal(err)
	}
	o.Identities = filepath.Join(file, "identities")
}

// hostsWithSecretKeys also looks at the files that were moved aside.
func (o *Operator) hostsWithSecretKeys() (names []string) {
	for _, ih := range o.all.Spec.Hosts {
		for _, f := range o.World.Host(ih.Name).Files {
			if bytes.Contains(f.Content, []byte("AGE-SECRET-KEY-")) {
				names = append(names, ih.Name)
			}
		}
	}
	return names
}

func TestEveryBackupHasItsKeys(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a backup, the loss of all hosts, and a restore need no flag", threeMasters, func(t *testing.T, o *Operator) {
			o.World.SnapshotObjects = true
			before, e := o.identity(), o.create("")
			o.says("the first backup", o.Said, o.Identities, keepItSafe)
			if o.create(""); strings.Contains(o.Said, keepItSafe) || !slices.Equal(o.kept(), []string{before}) {
				t.Errorf("%d files are kept, and the second backup says:\n%s", len(o.kept()), o.Said)
			}
			o.loseAllHosts()
			own := o.Identities
			o.Identities = t.TempDir()
			o.refuses("restore INVENTORY --from "+e.Name(), o.Current(), "--identity FILE", "identity "+backup.ParseIdentity([]byte(before)).Name())
			o.Identities = own
			o.must("restore INVENTORY --from " + e.Name())
			if o.identity() != before {
				t.Error("the new masters have another identity")
			}
		}},
		{"a cluster of an earlier release", threeMasters, func(t *testing.T, o *Operator) {
			o.dropIdentity()
			o.create("")
			o.create("")
			o.inDirectory("verify --all --offline INVENTORY")
			if strings.Count(o.Said, "secrets decrypted") != 2 || len(o.kept()) != 1 {
				t.Fatalf("%d identities:\n%s", len(o.kept()), o.Said)
			}
			before := o.snapshot()
			o.must("apply INVENTORY")
			for _, line := range added(before, o.snapshot()) {
				if !strings.Contains(line, backup.IdentityPath) && !strings.Contains(line, "/var/lib/ha-install/") && !strings.Contains(line, " shop/") {
					t.Errorf("apply has also changed %s", line)
				}
			}
			if !slices.Equal(o.kept(), []string{o.identity()}) {
				t.Error("the masters cannot open the backups from before")
			}
			if o.must("apply INVENTORY"); o.changed {
				t.Error("the second apply has changed the cluster")
			}
		}},
		{"it outlasts the CAs and all masters", threeMasters, func(t *testing.T, o *Operator) {
			before := o.identity()
			o.must(beginRotation)
			if !slices.Equal(o.kept(), []string{before}) {
				t.Error("a machine that changes the cluster has no copy")
			}
			o.must(finishRotation)
			o.Identities = t.TempDir()
			o.replaceAllMasters()
			o.Reinstall("cp-2")
			o.Reinstall("cp-3")
			o.must("recover INVENTORY")
			if o.identity() != before {
				t.Error("the masters have another identity")
			}
		}},
		{"masters with different identities lose neither", threeMasters, func(t *testing.T, o *Operator) {
			first := backup.ParseIdentity([]byte(o.identity()))
			second, err := backup.NewIdentity()
			if err != nil {
				t.Fatal(err)
			}
			o.World.Host("cp-2").Files[backup.IdentityPath] = sim.File{Mode: 0o644, Content: second.File().Content}
			o.World.Host("cp-3").Files[backup.IdentityPath] = sim.File{Mode: 0o600, Content: first.File().Content[:130]}
			o.must("apply INVENTORY")
			if now := backup.ParseIdentity([]byte(o.identity())); !now.Has(first) || !now.Has(second) {
				t.Error("a key is lost")
			}
		}},
		{"another machine asks the masters", threeMasters, func(t *testing.T, o *Operator) {
			o.create("")
			o.Identities = t.TempDir()
			o.inDirectory("verify INVENTORY")
			o.says("verify", o.Said, "intact", "secrets decrypted")
			o.inDirectory("verify --offline INVENTORY")
			o.says("verify --offline", o.Said, "intact", "not decrypted", "--identity")
		}},
		{"a machine without a home", threeMasters, func(t *testing.T, o *Operator) {
			o.loseHome()
			o.Reinstall("cp-2")
			o.must("replace INVENTORY cp-2")
			if strings.Count(o.Said, "cannot keep a copy") != 1 || o.newestLocal().Manifest.Keys == nil {
				t.Errorf("the backup has no keys, or the run does not warn once:\n%s", o.Said)
			}
			o.dropIdentity()
			if e := o.create(""); e.Manifest.Keys != nil {
				t.Errorf("it is sealed for %q, which nobody has", e.Manifest.Keys.SealedFor)
			}
			o.says("backup create", o.Said, "holds no keys")
			o.must("apply INVENTORY", "reset INVENTORY")
			if len(o.hostsWithSecretKeys()) != 3 {
				t.Error("reset has deleted the last copies")
			}
			o.must("apply INVENTORY")
		}},
		{"remove and reset take it from the hosts", fourMasters, func(t *testing.T, o *Operator) {
			before := o.identity()
			o.must("remove INVENTORY cp-4")
			o.Drop("cp-4")
			if slices.Contains(o.hostsWithSecretKeys(), "cp-4") {
				t.Error("the removed master can open later backups")
			}
			o.must("reset INVENTORY")
			if left := o.hostsWithSecretKeys(); len(left) > 0 {
				t.Errorf("it is still on %q", left)
			}
			o.must("apply INVENTORY")
			if kept := o.kept(); len(kept) != 2 || !slices.Contains(kept, before) || !slices.Contains(kept, o.identity()) {
				t.Errorf("%d identities are kept of two clusters with one name", len(kept))
			}
		}},
		{"recipients of both kinds, and the example's", threeMasters, func(t *testing.T, o *Operator) {
			classic, _ := age.GenerateX25519Identity() //nolint:staticcheck // users have such keys
			hybrid, _ := age.GenerateHybridIdentity()
			o.Edit(func(c *inventory.Cluster) {
				c.Spec.Backup.Recipients = []string{classic.Recipient().String(), backup.ExampleRecipient, hybrid.Recipient().String()}
			})
			e := o.create("")
			for _, opener := range []age.Identity{classic, hybrid, backup.KeychainIn(o.Identities).Opener(nil)} {
				if _, err := backup.OpenKeys(filepath.Join(e.Path, backup.KeysFile), []age.Identity{opener}); err != nil {
					t.Errorf("%T: %v", opener, err)
				}
			}
			if slices.Contains(e.Manifest.Keys.SealedFor, backup.ExampleRecipient) {
				t.Error("whoever has the example's secret key can open the backup")
			}
		}},
		{"a passphrase alone opens its backup, and another does not make it damaged", threeMasters, func(t *testing.T, o *Operator) {
			file := filepath.Join(o.Identities, "phrase")
			write := func(phrase string) {
				if err := os.WriteFile(file, []byte(phrase), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("correct horse")
			e := o.create(" --passphrase-file " + file)
			o.inDirectory("verify INVENTORY")
			o.says("verify", o.Said, "intact", "not decrypted")
			write("for the backup before the restore")
			o.plansChanges("restore --plan INVENTORY --passphrase-file " + file + " --from " + e.Name())
		}},
	})
}

func TestABackupBeforeTheAdoptionHasItsKeysAndChangesNothing(t *testing.T) {
	t.Parallel()
	c := scenario.ForeignCluster(false)
	start := scenario.ForeignState(t, c, scenario.BaseDirs(t)[0])
	fakeclock.Run(t, func(t *testing.T) {
		w, keychain := start.World(t, c), backup.KeychainIn(t.TempDir())
		o := &Operator{World: w}
		before := o.snapshot()
		made, err := scenario.BackUp(backup.WithKeychain(t.Context(), keychain), w, c, scenario.BackupsIn(w), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := backup.Verify(t.Context(), made.Path, backup.Expected{Openers: []age.Identity{keychain.Opener(nil)}}); err != nil || !r.Opened {
			t.Errorf("%+v, %v", r, err)
		}
		if changed := added(before, o.snapshot()); len(changed) > 0 {
			t.Errorf("it has changed %q", changed)
		}
	})
}

// copyTo adds a destination on an SFTP server, and returns its directory.
func (o *Operator) copyTo(server *sshd.Server, knownHosts string) string {
	dir := o.t.TempDir()
	o.Edit(func(c *inventory.Cluster) {
		c.Spec.Backup.Copies = append(slices.Clone(c.Spec.Backup.Copies), inventory.BackupCopy{
			To:  fmt.Sprintf("sftp://backup@%s:%d%s", server.Host(), server.Port(), dir),
			SSH: inventory.SSH{IdentityFiles: []string{server.KeyFile}, KnownHosts: []string{knownHosts}},
		})
	})
	return dir
}

func (o *Operator) list() (list backupcmd.ListOutput) {
	o.t.Helper()
	o.inDirectory("list -o json INVENTORY")
	if err := json.Unmarshal([]byte(o.Said[strings.Index(o.Said, "{"):]), &list); err != nil {
		o.t.Fatalf("%v\n%s", err, o.Said)
	}
	return list
}

func placesOf(r backupcmd.FoundRow) (all []string) {
	for _, at := range r.Places {
		all = append(all, strings.TrimSpace(strings.Split(at.Place, ":")[0]+" "+at.Damage))
	}
	return all
}

func TestBackupsAreFoundWhereverTheyLie(t *testing.T) {
	t.Parallel()
	server, dead := sshd.New(t, sshd.Options{}), sshd.New(t, sshd.Options{})
	known := server.KnownHosts(t)
	dead.Close()
	takeAll(t, []sequence{
		{"the backup before a change reaches the destination that works", fourMasters, func(t *testing.T, o *Operator) {
			plain := o.Current()
			o.copyTo(dead, known)
			o.copyTo(server, known)
			o.must("remove INVENTORY cp-4")
			name := o.newestLocal().Name()
			o.says("remove", o.Said, "sent and read back", "has not reached every destination", "ha-install backup copy INVENTORY "+name)
			o.Drop("cp-4")
			if list := o.list(); len(list.All) != 1 || !slices.Equal(placesOf(list.All[0]), []string{"this machine", "sftp"}) || len(list.NotListed) != 1 {
				t.Errorf("%+v", list)
			}
			o.use(plain)
			o.Drop("cp-4")
		}},
		{"the backup before a reset is enough, with a copy of the identity", threeMasters, func(t *testing.T, o *Operator) {
			o.World.SnapshotObjects = true
			before := o.identity()
			plain, there := o.Current(), o.copyTo(server, known)
			o.must("reset INVENTORY")
			e := o.newestLocal()
			err := filepath.WalkDir(there, func(file string, d fs.DirEntry, err error) error {
				if err == nil && d.Name() == backup.SnapshotFile {
					t.Errorf("%s is not sealed", file)
				}
				return err
			})
			if err != nil || os.RemoveAll(e.Path) != nil {
				t.Fatal(err)
			}
			saved := filepath.Join(t.TempDir(), "saved")
			if err := os.WriteFile(saved, []byte(o.kept()[0]), 0o600); err != nil {
				t.Fatal(err)
			}
			o.Identities = t.TempDir()
			o.refuses("restore --plan INVENTORY --from "+e.Name(), o.Current(), "--identity")
			o.plansChanges("restore --plan INVENTORY --identity " + saved + " --from " + e.Name())
			o.use(plain)
			o.books.backups[e.Name()] = o.books.backups[e.Path]
			o.must("restore INVENTORY --identity " + saved + " --from " + e.Name())
			if o.identity() != before {
				t.Error("the new masters cannot open the older copies")
			}
		}},
		{"a killed change sends its backup when it finishes", fourMasters, func(t *testing.T, o *Operator) {
			plain, there := o.Current(), o.copyTo(server, known)
			o.killAfter("remove INVENTORY cp-4", "backup")
			o.must("remove INVENTORY cp-4")
			if sent, _ := os.ReadDir(filepath.Join(there, "prod")); len(sent) != 1 {
				t.Errorf("%d copies\n%s", len(sent), o.Said)
			}
			o.use(plain)
			o.Drop("cp-4")
		}},
		{"a trial sends nothing", fourMasters, func(t *testing.T, o *Operator) {
			o.World.SnapshotObjects = true
			o.World.API.Set("validatingadmissionpolicies", "", backup.TrialPolicy, kubeapi.Object{})
			plain, there := o.Current(), o.copyTo(server, known)
			o.must("remove INVENTORY cp-4")
			if sent, _ := os.ReadDir(there); len(sent) > 0 || !strings.Contains(o.Said, snapshot.TrialNotice) {
				t.Errorf("it has sent %v:\n%s", sent, o.Said)
			}
			o.use(plain)
			o.Drop("cp-4")
		}},
		{"on the masters, damaged, and beside a master that is off", fourMasters, func(t *testing.T, o *Operator) {
			local := o.create("")
			o.must("remove INVENTORY cp-4 --leave-backup-on-masters")
			o.Drop("cp-4")
			list := o.list()
			if len(list.All) != 2 || len(list.Backups) != 1 || list.All[1].Path != local.Path || list.Copies != nil {
				t.Fatalf("%+v", list)
			}
			left := list.All[0]
			if len(left.Places) != 2 || !left.Places[0].BeforeChange || !left.Secrets {
				t.Fatalf("%+v", left)
			}
			first, second := left.Places[0].Place, left.Places[1].Place
			delete(o.World.Host(first).Files, strings.TrimPrefix(left.Path, "masters://")+"/"+backup.SnapshotFile)
			if got := placesOf(o.list().All[0]); !slices.Equal(got, []string{first + " snapshot.db is missing", second}) {
				t.Errorf("%q", got)
			}
			o.PowerOff(first)
			o.inDirectory("list INVENTORY")
			o.says("list", o.Said, "warning: the list may lack backups", second+" (before a change)")
			o.inDirectory("list --offline INVENTORY")
			if strings.Contains(o.Said, "warning") || strings.Contains(o.Said, filepath.Base(left.Path)) {
				t.Errorf("--offline has asked the masters:\n%s", o.Said)
			}
			o.inDirectory("fetch INVENTORY " + filepath.Base(left.Path))
			o.says("fetch", o.Said, "intact", "secrets decrypted")
			o.PowerOn(first)
		}},
	})
}
