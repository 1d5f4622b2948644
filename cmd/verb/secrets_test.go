package verb

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"filippo.io/age"
	"github.com/spf13/cobra"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/report/debuginfo"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// A marked secret names its place. That of an inventory's field is Zq7-TYPE.FIELD-, with the names of the schema.
var markedSecret = regexp.MustCompile(`Zq7-[\w.]+-|AGE-SECRET-KEY-[\w-]+`)

const markedDir = "testdata/secrets"

var markedEnvironment = map[string]string{
	"SHOP_PASSWORD":         "Zq7-Addon.valuesFromEnv-",
	"CHARTS_TOKEN":          "Zq7-AddonLogin.passwordFromEnv-",
	"HTTPS_PROXY":           "http://me:Zq7-proxy-@127.0.0.1:1",
	"AWS_SECRET_ACCESS_KEY": "Zq7-aws-",
	"AWS_SESSION_TOKEN":     "Zq7-session-",
	sshconn.EnvSudoPassword: "Zq7-sudo-",
	upstream.EnvMirrorFiles: "http://me:Zq7-mirror-@127.0.0.1:1",
	upstream.EnvMirrorFor:   "ghcr.io=http://me:Zq7-mirrorFor-@127.0.0.1:1",
}

// markedFiles returns the content of all files in markedDir.
func markedFiles(t *testing.T) (all string) {
	files, _ := filepath.Glob(markedDir + "/*.*") // the pattern is valid
	for _, file := range files {
		all += contentOf(t, file)
	}
	return all
}

func contentOf(t *testing.T, file string) string {
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestEveryFieldThatCanHoldASecretHasAMarkedOne(t *testing.T) {
	without := strings.Fields(`
		Addon.login Backup.copies BackupCopy.ssh Spec.authentication Spec.registries JWTAuthenticator.claimMappings JWTAuthenticator.issuer
		JWTAuthenticator.claimValidationRules ClaimMappings.groups ClaimMappings.uid ClaimValidationRule.claim Issuer.audiences
		Alerts.heartbeat Alerts.metricsPort Backup.recipients Adoption.patches Group.labels Host.labels Kubeadm.kubeProxyConfiguration`)
	refusesLogins := strings.Fields("BackupCopy.endpoint Mirror.files Software.mirrorFor Issuer.url Issuer.discoveryURL")
	neverSent := strings.Fields("SSH.identityFiles Bastion.identityFiles") // they only sign, so nobody can quote them
	var schema struct {
		Types map[string]struct {
			Properties map[string]struct {
				Description string
				Type        json.RawMessage
			}
		} `json:"$defs"`
	}
	data, _ := inventory.Schema() // it is embedded
	if err := json.Unmarshal(data, &schema); err != nil || len(schema.Types) == 0 {
		t.Fatalf("the schema has no types: %v", err)
	}
	suspect := regexp.MustCompile(`(?i)pass(word|phrase)|secret|credential|token|\blogin|\bURL|private key|environment|"object"`)
	marked := markedFiles(t) + fmt.Sprint(markedEnvironment)
	for typeName, of := range schema.Types {
		for field, p := range of.Properties {
			name := typeName + "." + field
			known := strings.Contains(marked, "Zq7-"+name+"-") || slices.Contains(slices.Concat(without, refusesLogins, neverSent), name)
			if !known && suspect.MatchString(field+" "+p.Description+string(p.Type)) {
				t.Errorf("%s may hold a secret: give it the value Zq7-%[1]s- in %s, or list it here", name, markedDir)
			}
		}
	}
}

// readMarkedSecrets runs the verbs that read secrets, and returns those.
func readMarkedSecrets(t *testing.T) []string {
	for name, value := range markedEnvironment {
		t.Setenv(name, value)
	}
	t.Setenv("AWS_PROFILE", "")
	withSOPS(t, contentOf(t, markedDir+"/decrypted.yaml"))
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(t.TempDir(), "key.txt")
	putFile(t, key, identity.String()+"\n")
	code, out, errOut := run(t, "", "validate", markedDir+"/inventory.yaml")
	if code != 0 {
		t.Fatalf("the marked inventory is not valid: %s%s", out, errOut)
	}
	_, _, refusal := run(t, "", "backup", "verify", "--identity", key, "--passphrase-file", markedDir+"/passphrase.txt", t.TempDir())
	wantNoSecret(t, "the verbs that read them", out+errOut+refusal+redact.Mark)
	return markedSecret.FindAllString(markedFiles(t)+fmt.Sprint(markedEnvironment)+identity.String(), -1)
}

// quoting returns what a careless program would say of its input.
func quoting(secrets []string) (text string) {
	for _, secret := range secrets {
		text += fmt.Sprintf("%s %[1]q %s %s\n", secret, url.QueryEscape(secret), base64.StdEncoding.EncodeToString([]byte(secret)))
	}
	return text
}

// wantNoSecret also demands a trace of one, to prove that the quotation came this way.
func wantNoSecret(t *testing.T, where, text string) {
	t.Helper()
	found := markedSecret.FindAllString(text, -1)
	slices.Sort(found)
	if encoded := base64.StdEncoding.EncodeToString([]byte("Zq7")); len(found) > 0 || strings.Contains(text, encoded) {
		t.Fatalf("%s: found %v, or one in base64", where, slices.Compact(found))
	}
	if !strings.Contains(text, redact.Mark) {
		t.Fatalf("%s: nothing is hidden in %.2000s", where, text)
	}
}

// failingOnce returns apply, in which each step says text and fails with it the first time that it has work.
func failingOnce(text string, failed *sync.Map) session.Workflow {
	w := apply.Workflow(apply.Options{})
	open := w.Open
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := open(ctx, s)
		stages := job.Stages
		job.Stages = func() []phase.Stage {
			all := stages()
			for _, stage := range all {
				for i, p := range stage.Phases {
					stage.Phases[i].Explain = phase.Explains(phase.Change{Kind: "file", Name: "quoted", Text: text, Diff: text})
					if p.Do == nil || p.Local {
						continue
					}
					stage.Phases[i].Do = func(ctx context.Context) error {
						if _, again := failed.LoadOrStore(p.Name, true); again {
							return p.Do(ctx)
						}
						phase.Say(ctx, text)
						phase.Await(ctx, text)
						phase.TellData(ctx, text, phase.Data{"quoted": text})
						return errors.New(text)
					}
				}
			}
			return all
		}
		return job, err
	}
	return w
}

// simulated runs a command line whose verb has a session with simulated hosts.
type simulated struct {
	*sim.World
	cluster *inventory.Cluster
	dir     string
}

func (w simulated) run(t *testing.T, line string, verb func(*cobra.Command, *session.Session, progress.RunFlags) error) (code int, out, errOut string) {
	var flags progress.RunFlags
	c := &cobra.Command{Use: "simulate", RunE: func(c *cobra.Command, _ []string) error {
		s := session.Connect(c.Context(), w.cluster, w.dir, w.Dial)
		defer func() { _ = s.Close() }()
		return verb(c, s, flags)
	}}
	flags.Add(c)
	root := newRoot()
	root.AddCommand(c)
	var o, e bytes.Buffer
	code = execute(w.Begin(t.Context(), nil), root, strings.Fields("simulate "+line), strings.NewReader(""), &o, &e)
	return code, o.String(), e.String()
}

func TestNoSecretLeavesTheProgram(t *testing.T) {
	text := quoting(readMarkedSecrets(t))
	dir := scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := simulated{scenario.NewWorld(t, clusters.Prod()), clusters.Prod(), dir}
		w.checkPlan(t, text)
		w.checkEachStep(t, text)
		for _, master := range w.cluster.ControlPlanes() {
			wantNoSecret(t, "the journals of "+master.Name, fmt.Sprint(w.Host(master.Name).Journals))
		}
		w.checkDebugFile(t, text)
	})
}

func (w simulated) checkPlan(t *testing.T, text string) {
	file := filepath.Join(w.dir, "plan.json")
	_, out, errOut := w.run(t, "-o json", func(c *cobra.Command, s *session.Session, flags progress.RunFlags) error {
		plan, err := failingOnce(text, new(sync.Map)).Plan(c.Context(), s, nil)
		return errors.Join(err, savePlan(file, plan), approval.ShowPlan(c, plan, flags))
	})
	wantNoSecret(t, "the plan", out+errOut)
	wantNoSecret(t, "the saved plan", contentOf(t, file))
	for _, plan := range []string{out, contentOf(t, file)} {
		if _, err := session.ReadPlan([]byte(plan)); err != nil {
			t.Errorf("the filter has damaged a plan: %v", err)
		}
	}
}

// checkEachStep runs apply again and again, so that each run fails one step later.
func (w simulated) checkEachStep(t *testing.T, text string) {
	var failed sync.Map
	page := filepath.Join(w.dir, "report.html")
	for n := range 100 {
		output := []string{"json", "text"}[n%2]
		code, out, errOut := w.run(t, "-v --report "+page+" -o "+output, func(c *cobra.Command, s *session.Session, flags progress.RunFlags) error {
			report, err := flags.Begin(c, s.Cluster, "")
			if err != nil {
				return err
			}
			run := &phase.Runner{Events: report.Event}
			return report.End(c, failingOnce(text, &failed).Run(c.Context(), s, nil, run), run.Tally)
		})
		if code == 0 {
			if n < 10 {
				t.Errorf("only %d steps have failed", n)
			}
			return
		}
		wantNoSecret(t, "standard error", errOut)
		wantNoSecret(t, "standard output", out)
		wantNoSecret(t, "the report", contentOf(t, page))
		for line := range strings.Lines(out) {
			if output == "json" && !json.Valid([]byte(line)) {
				t.Fatalf("an event is not JSON: %s", line)
			}
		}
	}
	t.Fatal("apply never finished")
}

func (w simulated) checkDebugFile(t *testing.T, text string) {
	w.Script("debuginfo/collect.sh", func(*sim.Host, []string) ([]byte, error) { return []byte(text), nil })
	var unpacked bytes.Buffer
	code, _, errOut := w.run(t, "", func(c *cobra.Command, s *session.Session, _ progress.RunFlags) error {
		packed, err := debuginfo.Archive("debug", debuginfo.Collect(c.Context(), s))
		if err != nil {
			return err
		}
		zipped, err := gzip.NewReader(bytes.NewReader(packed))
		for archive := tar.NewReader(zipped); err == nil; {
			if _, err = archive.Next(); err == nil {
				_, err = io.Copy(&unpacked, archive)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	if code != 0 {
		t.Fatal(errOut)
	}
	wantNoSecret(t, "the debug file", unpacked.String())
}

func TestAKubeconfigStaysWhole(t *testing.T) {
	const token = "a-token-that-is-also-a-value"
	redact.Add(token)
	root := newRoot()
	root.AddCommand(&cobra.Command{Use: "print", RunE: func(c *cobra.Command, _ []string) error {
		return writeKubeconfig(c, "-", &clientcmdapi.Config{AuthInfos: map[string]*clientcmdapi.AuthInfo{"me": {Token: token}}}, false)
	}})
	var out bytes.Buffer
	if execute(t.Context(), root, []string{"print"}, nil, &out, &out); !strings.Contains(out.String(), token) {
		t.Errorf("got %s", &out)
	}
}

func TestAValueThatIsAVerbOrAFlagStaysVisible(t *testing.T) {
	redact.Add("maintenance", "drop-addon")
	says(t, "--help", 0, "maintenance")
	says(t, "apply --help", 0, "--drop-addon")
}
