package metrics

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// promtool's clock starts at 0. The alerts are evaluated at now.
var now = time.Unix(20*60, 0)

func healthy() status.Status {
	return status.Status{
		Cluster: "prod", At: now, State: quorum.Pass,
		Quorum: quorum.Verdict{Numbers: quorum.Numbers{Voters: 3, CanLose: 1}, Members: []quorum.Member{{ID: 1, Name: "cp-1", Healthy: true, DBSize: 10, DBQuota: 100}}},
		Hosts: []facts.Host{{
			Name: "cp-1", Role: "control-plane", SSH: facts.OK, Balances: true, HoldsVIP: true,
			Schedule:     &facts.Schedule{Timer: "active", Result: "success"},
			Certificates: []facts.Expiry{{File: "/etc/kubernetes/pki/apiserver.crt", NotAfter: now.AddDate(0, 0, 31)}},
			Renewal:      &facts.Renewal{}, KubeletServing: &facts.Expiry{File: "/var/lib/kubelet/pki/kubelet.crt", NotAfter: now.AddDate(0, 0, 31)},
		}},
		DNS: &clusterdns.Report{Nodes: []clusterdns.Node{{Name: "cp-1"}}},
		Backups: &judge.Backups{
			Every: units.Seconds(time.Hour), Newest: &schedule.BackupRecord{Time: now.Add(-time.Hour)},
			Places: []judge.Place{{Place: "masters", Time: now.Add(-3 * time.Second)}, {Place: "s3://bucket"}},
		},

		ChangeLog: []judge.SafeChange{{Place: "masters", Time: now.Add(-3 * time.Second)}, {Place: "s3://bucket", Time: now.Add(-time.Minute)}},
	}
}

func text(t *testing.T, st status.Status) string {
	var out bytes.Buffer
	if err := Write(&out, st); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// promtool runs the program that test/deps.sh has fetched.
func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	cache, _ := os.UserCacheDir()
	cmd := exec.CommandContext(t.Context(), filepath.Join(cmp.Or(os.Getenv("HA_INSTALL_CACHE"), cache+"/ha-install"), "promtool"), args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", args, err, out)
	}
}

func writeJSON(t *testing.T, document map[string]any) string {
	file := filepath.Join(t.TempDir(), "file.json")
	data, err := json.Marshal(document)
	if err != nil || os.WriteFile(file, data, 0o600) != nil {
		t.Fatal("cannot write", file, err)
	}
	return file
}

func TestGauges(t *testing.T) {
	all := text(t, healthy())
	golden.Check(t, "healthy.prom", []byte(all))
	promtool(t, all, "check", "metrics")
	if n := strings.Count(all, "# HELP"); n != len(help) {
		t.Errorf("%d gauges are written, %d described", n, len(help))
	}
}

// TestAlerts feeds the rules with what Write prints. Each fault must fire its alert, and no other.
func TestAlerts(t *testing.T) {
	rules, _ := filepath.Abs("../../docs/monitoring/rules.yaml")
	faults := map[string]func(*status.Status){
		"":                   func(*status.Status) {},
		"StatusIsMissing":    nil,
		"StatusIsStale":      func(s *status.Status) { s.At = now.Add(-11 * time.Minute) },
		"AllMastersDown":     func(s *status.Status) { s.Hosts[0].SSH = "no route to host" },
		"LogLags":            func(s *status.Status) { s.ChangeLog[1].Time = time.Time{} },
		"QuorumLost":         func(s *status.Status) { s.State = quorum.NoQuorum },
		"NoSpareVoter":       func(s *status.Status) { s.Quorum.CanLose = 0 },
		"Degraded":           func(s *status.Status) { s.State = quorum.Degraded },
		"EtcdAlarm":          func(s *status.Status) { s.Quorum.Alarms = []quorum.Alarm{{Kind: quorum.KindNoSpace}} },
		"EtcdNearlyFull":     func(s *status.Status) { s.Quorum.Members[0].DBSize = 81 },
		"VIPHolders":         func(s *status.Status) { s.Hosts[0].HoldsVIP = false },
		"CertificateExpires": func(s *status.Status) { s.Hosts[0].Certificates[0].NotAfter = now.AddDate(0, 0, 29) },
		"RenewalFails":       func(s *status.Status) { s.Hosts[0].Renewal.Trouble = "no leader" },
		"BackupOverdue":      func(s *status.Status) { s.Backups.Newest.Time = now.Add(-3 * time.Hour) },
		"BackupFails":        func(s *status.Status) { s.Hosts[0].Schedule.Err = "no space left on device" },
		"BackupsAreOff":      func(s *status.Status) { s.Backups = nil },
		"DNSFails":           func(s *status.Status) { s.DNS.Nodes[0].Peers = []clusterdns.Peer{{Name: "w-1", Err: "timeout"}} },
	}
	var tests []map[string]any
	for alert, fault := range faults {
		var series, firing []map[string]any
		if st := healthy(); fault != nil {
			fault(&st)
			for _, m := range regexp.MustCompile(`(?m)^(ha_.*) (\S+)$`).FindAllStringSubmatch(text(t, st), -1) {
				values := m[2] + "+0x20"
				if strings.Contains(m[1], "backup_failed") { // it is 0 while a master tries again
					values = m[2] + "+0x8 0 " + m[2] + "+0x10"
				}
				for _, instance := range []string{"cp-1", "cp-2"} { // as the masters serve them
					series = append(series, map[string]any{"series": strings.Replace(m[1], "{", `{instance="`+instance+`",`, 1), "values": values})
				}
			}
		}
		if alert != "" {
			firing = append(firing, map[string]any{"labels": fmt.Sprintf(`{alertname="HaInstall%s"}`, alert), "value": 1})
		}
		tests = append(tests, map[string]any{"interval": "1m", "input_series": series, "promql_expr_test": []map[string]any{
			{"expr": `group by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": "20m", "exp_samples": firing},
		}})
	}
	promtool(t, "", "test", "rules", writeJSON(t, map[string]any{"rule_files": []string{rules}, "tests": tests}))
	if all, _ := os.ReadFile(rules); bytes.Count(all, []byte("- alert:")) != len(faults)-1 {
		t.Error("an alert has no fault here")
	}
}

// The masters that serve no metrics cannot say that they are down.
func TestTheLossOfAllMastersIsCriticalWithoutAnyMetric(t *testing.T) {
	rules, _ := filepath.Abs("../../docs/monitoring/rules.yaml")
	var tests []map[string]any
	for last, firing := range map[string][]map[string]any{"1": nil, "0": {{"labels": `{alertname="HaInstallAllMastersDown"}`, "value": 1}}} {
		tests = append(tests, map[string]any{
			"interval": "1m",
			"input_series": []map[string]any{
				{"series": `up{job="ha-install-prod",instance="cp-1"}`, "values": "0+0x5"},
				{"series": `up{job="ha-install-prod",instance="cp-2"}`, "values": last + "+0x5"},
			},
			"promql_expr_test": []map[string]any{
				{"expr": `count by (alertname) (ALERTS{alertstate="firing",severity="critical"})`, "eval_time": "3m", "exp_samples": firing},
			},
		})
	}
	promtool(t, "", "test", "rules", writeJSON(t, map[string]any{"rule_files": []string{rules}, "tests": tests}))
}

func TestTheDashboardAsksForGaugesThatExist(t *testing.T) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	data, err := os.ReadFile("../../docs/monitoring/dashboard.json")
	if err != nil || json.Unmarshal(data, &dashboard) != nil || len(dashboard.Panels) == 0 {
		t.Fatal("cannot read the dashboard", err)
	}
	var queries []map[string]any
	for i, p := range dashboard.Panels {
		queries = append(queries, map[string]any{"record": fmt.Sprint("panel", i), "expr": p.Targets[0].Expr})
	}
	promtool(t, "", "check", "rules", writeJSON(t, map[string]any{"groups": []map[string]any{{"name": "panels", "rules": queries}}}))
	for _, m := range regexp.MustCompile(prefix+`(\w+)`).FindAllSubmatch(data, -1) {
		if help[string(m[1])] == "" {
			t.Errorf("no gauge %s", m[0])
		}
	}
}

func TestEachFailureOfABackupSetsItsGauge(t *testing.T) {
	for reported, want := range map[string]string{
		`{"timer": "inactive"}`:                                  "1",
		`{"result": "oom-kill"}`:                                 "1",
		`{"error": "no leader"}`:                                 "1",
		`{"sent": {"copies": [{}, {"error": "access denied"}]}}`: "1",
		`{"sent": {"copies": [{}]}}`:                             "0",
		`{"result": ""}`:                                         "0",
	} {
		st := healthy()
		if err := json.Unmarshal([]byte(reported), st.Hosts[0].Schedule); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text(t, st), `backup_failed{cluster="prod",host="cp-1"} `+want) {
			t.Errorf("after %s, the gauge is not %s", reported, want)
		}
	}
}
