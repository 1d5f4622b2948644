package fidelity

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// Master returns the claims about a master in a cluster of three. They undo their changes to
// etcd and the API.
func Master() []Claim {
	// fences is last: it stops the API server, and a controller manager or scheduler that cannot
	// renew its lease meanwhile exits.
	return slices.Concat(links(), nodes(), members(), care(), objects(), moving(), adoption(),
		[]Claim{staticPods(), snapshotFiles(), loads(), preloads(), tokenHeaders()}, fences())
}

func nodes() []Claim {
	return []Claim{
		{"what runs is active, and starts only once", []string{"systemctl show", "systemctl start"}, func(ctx context.Context, s *Scene) string {
			before := s.answers(ctx, activeState("containerd"), activeState("kubelet.service"), loadState("kubelet.service"), []string{"systemctl", "show", "--property", "NRestarts", "--value", "kubelet.service"})
			return before + "; " + s.ends(ctx, []string{"systemctl", "start", "kubelet.service"}, []string{"systemctl", "enable", "containerd.service", "kubelet.service"})
		}, "active, active, loaded, 0; done, done"},
		{"a disabled unit runs on", []string{"systemctl show"}, func(ctx context.Context, s *Scene) string {
			s.ends(ctx, []string{"systemctl", "disable", "kubelet.service"})
			units, err := system.ReadUnits(ctx, s.Host, "containerd", "kubelet")
			return fmt.Sprint(unitStates(units), " ", seen(err), " ", s.ends(ctx, []string{"systemctl", "enable", "kubelet.service"}))
		}, "[[true false false] [true true false]] done done"},
		{"a node has its software, and forwards", []string{"sh ... ha-install-software", "sh ... ha-install-kernel"}, func(ctx context.Context, s *Scene) string {
			software, first := s.query(ctx, "sh", "-c", shell.Text("declared/software.sh"), "software", "yes", "kubelet", "/usr/local/bin/kubeadm", "nothing")
			kernel, second := s.query(ctx, "sh", "-c", shell.Text("declared/kernel.sh"), "kernel", "net/ipv4/ip_forward")
			used, stored, _ := strings.Cut(software, "--\n")
			return fmt.Sprint(strings.HasPrefix(used, "lacks nothing\n"), strings.Contains(used, " registry.k8s.io/pause:"), strings.Contains(stored, "registry.k8s.io/pause:"),
				strings.HasPrefix(kernel, templates.SysctlPath+":net.ipv4.ip_forward = 1"), " ", first, " ", second)
		}, "true true true true done done"},
		{"images are listed with their digests", []string{"ctr -n k8s.io images ls"}, func(ctx context.Context, s *Scene) string {
			out, end := s.query(ctx, "ctr", "-n", "k8s.io", "images", "ls")
			lines := strings.Split(out, "\n")
			fields := strings.Fields(lines[len(lines)-1])
			return fmt.Sprint(strings.HasPrefix(lines[0], "REF"), " ", len(lines) > 2, " ", len(fields) > 2 && strings.HasPrefix(fields[2], "sha256:"), " ", end)
		}, "true true true done"},
		{"an image that is none is not imported", []string{"ctr -n k8s.io images import"}, func(ctx context.Context, s *Scene) string {
			_, err := s.Host.Run(ctx, host.Command{Argv: []string{"ctr", "-n", "k8s.io", "images", "import", "--local", "--sync-fs", "-"}, Stdin: strings.NewReader("no image")})
			return seen(err)
		}, "exit 1"},
		{"containerd reads its configuration, or complains", []string{"containerd"}, func(ctx context.Context, s *Scene) string {
			s.put(ctx, scratch+"/bad.toml", 0o644, "nonsense\n")
			dump := func(file string) []string { return []string{"containerd", "--config", file, "config", "dump"} }
			return s.ends(ctx, dump("/etc/containerd/config.toml"), dump(scratch+"/bad.toml"), dump(scratch+"/none.toml"))
		}, "done, exit 1, exit 1"},
		{"a kubelet, a controller-manager and a scheduler are healthy", nil, func(ctx context.Context, s *Scene) string {
			return seen(errors.Join(kube.KubeletHealthz(ctx, s.Host), kube.ControllerManagerHealthz(ctx, s.Host), kube.SchedulerReadyz(ctx, s.Host)))
		}, "done"},
		{"kubeadm init refuses what an earlier one has left", []string{"step kubeadm-init", "act 1 of kubeadm-init"}, func(ctx context.Context, s *Scene) string {
			const config = "/var/lib/ha-install/kubeadm/init.yaml" // of the first master
			r, err := s.Host.Step(ctx, host.Step{ID: "fidelity-init-1", Argv: []string{"kubeadm", "init", "--config", config}})
			out := string(r.Output)
			return fmt.Sprint(seen(err), " ", strings.Contains(out, "DirAvailable--var-lib-etcd"), " ", s.answers(ctx, activeState("kubelet.service")))
		}, "exit 1 true active"},
		{"the static pods of a master are what their manifests say", []string{"read /etc/kubernetes/manifests", "act 1 of manifest", "act 2 of manifest", "act 3 of manifest", "act 4 of manifest"}, func(ctx context.Context, s *Scene) string {
			manifest := s.read(ctx, "/etc/kubernetes/manifests/etcd.yaml")
			alone := regexp.MustCompile(`- --initial-cluster=` + s.Host.Name() + `=https://[^,\n]+:2380\n`)
			return fmt.Sprint(strings.Contains(manifest, "- --name="+s.Host.Name()+"\n"), " ", strings.Contains(manifest, "- --initial-cluster-state=existing\n"), " ", alone.MatchString(manifest))
		}, "true true true"},
	}
}

// knownEtcd matches the minors of etcd that the simulator stands in for.
var knownEtcd = regexp.MustCompile(`^3\.[67]\.`)

// refused returns a short name for an etcd error.
func refused(err error) string {
	for name, known := range map[string]error{
		"peer URL exists": rpctypes.ErrPeerURLExist, "too many learners": rpctypes.ErrTooManyLearners, "not ready": rpctypes.ErrMemberLearnerNotReady,
		"no learner": rpctypes.ErrMemberNotLearner, "not found": rpctypes.ErrMemberNotFound, "unhealthy": rpctypes.ErrUnhealthy, "not leader": rpctypes.ErrNotLeader,
		"compacted": rpctypes.ErrCompacted, "future revision": rpctypes.ErrFutureRev,
	} {
		if err != nil && rpctypes.Error(err).Error() == known.Error() {
			return name
		}
	}
	return seen(err)
}

// nobody is a peer URL at which no etcd listens.
const nobody = "https://198.51.100.250:2380"

func members() []Claim {
	return []Claim{
		{"a member lists three started voters, by itself and by the majority", []string{"etcd list"}, func(ctx context.Context, s *Scene) string {
			c := s.etcd(ctx)
			var all []string
			for _, opts := range [][]clientv3.OpOption{nil, {clientv3.WithSerializable()}} {
				r, err := c.MemberList(ctx, opts...)
				if err != nil {
					return seen(err)
				}
				for _, m := range r.Members {
					if m.IsLearner || len(m.ClientURLs) != 1 || len(m.PeerURLs) != 1 || r.Header.MemberId == 0 {
						return m.String()
					}
					all = append(all, m.Name)
				}
			}
			slices.Sort(all)
			return strings.Join(all, " ")
		}, "cp-1 cp-1 cp-2 cp-2 cp-3 cp-3"},
		{"a member tells its leader, its term and its indexes", []string{"etcd status"}, func(ctx context.Context, s *Scene) string {
			r, err := s.etcd(ctx).Status(ctx, "127.0.0.1:2379")
			if err != nil {
				return seen(err)
			}
			return fmt.Sprint(r.Leader != 0, r.RaftTerm > 0, r.RaftIndex >= r.RaftAppliedIndex, r.IsLearner, len(r.Errors), " ", knownEtcd.MatchString(r.Version), r.DbSizeQuota > 0)
		}, "true true true false 0 true true"},
		{"no alarm is raised", []string{"etcd alarms"}, func(ctx context.Context, s *Scene) string {
			r, err := s.etcd(ctx).AlarmList(ctx)
			if err != nil {
				return seen(err)
			}
			return fmt.Sprint(len(r.Alarms))
		}, "0"},
		{"a member hashes what it has at a revision", []string{"etcd hash"}, func(ctx context.Context, s *Scene) string {
			r, err := s.etcd(ctx).HashKV(ctx, "127.0.0.1:2379", 0)
			if err != nil {
				return seen(err)
			}
			return fmt.Sprint(r.Hash != 0, " ", r.Header.RaftTerm > 0)
		}, "true true"},
		{"a member streams a snapshot: whole pages and their SHA-256", []string{"etcd snapshot"}, func(ctx context.Context, s *Scene) string {
			r, err := s.etcd(ctx).SnapshotWithVersion(ctx)
			if err != nil {
				return seen(err)
			}
			defer r.Snapshot.Close()
			info, err := etcd.VerifySnapshot(r.Snapshot)
			return fmt.Sprint(seen(err), " ", info.Size > 4096, " ", knownEtcd.MatchString(r.Version))
		}, "done true true"},
		{"a lease is granted, bears a key and takes it along", []string{"etcd lease", "etcd lease end", "etcd probe", "etcd read"}, func(ctx context.Context, s *Scene) string {
			c := s.etcd(ctx)
			l, err := c.Grant(ctx, 60)
			if err != nil {
				return seen(err)
			}
			_, put := c.Put(ctx, "ha-install-fidelity", "x", clientv3.WithLease(l.ID))
			_, revoke := c.Revoke(ctx, l.ID)
			r, get := c.Get(ctx, "ha-install-fidelity")
			if get != nil {
				return seen(get)
			}
			return seen(put) + " " + seen(revoke) + fmt.Sprintf(" %d", r.Count)
		}, "done done 0"},
		{"members cannot be promoted or removed when they are not there", []string{"etcd promote", "etcd remove"}, func(ctx context.Context, s *Scene) string {
			c := s.etcd(ctx)
			list, err := c.MemberList(ctx)
			if err != nil {
				return seen(err)
			}
			_, unknown := c.MemberPromote(ctx, 42)
			_, voter := c.MemberPromote(ctx, list.Members[0].ID)
			_, none := c.MemberRemove(ctx, 42)
			return strings.Join([]string{refused(unknown), refused(voter), refused(none)}, ", ")
		}, "not found, no learner, not found"},
		{"the leader hands its leadership to another voter, and nobody else can", []string{"etcd move leader"}, func(ctx context.Context, s *Scene) string {
			c := s.etcd(ctx)
			list, err := c.MemberList(ctx)
			if err != nil {
				return seen(err)
			}
			now, err := c.Status(ctx, c.Endpoints()[0])
			if err != nil {
				return seen(err)
			}
			leads := now.Leader == now.Header.MemberId
			other := list.Members[slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID != now.Leader })]
			_, first := c.MoveLeader(ctx, other.ID)
			_, second := c.MoveLeader(ctx, now.Header.MemberId)
			return fmt.Sprint((first == nil) == leads, ", ", refused(second))
		}, "true, not leader"},
		{"one learner is taken at a time, without a name, and promoted only when it has caught up", []string{"etcd add", "etcd promote", "etcd remove"}, func(ctx context.Context, s *Scene) string {
			c := s.etcd(ctx)
			r, err := c.MemberAddAsLearner(ctx, []string{nobody})
			for refused(err) == "unhealthy" && ctx.Err() == nil { // a voter connected only recently
				s.Pause(time.Second)
				r, err = c.MemberAddAsLearner(ctx, []string{nobody})
			}
			if err != nil {
				return refused(err)
			}
			list, listed := c.MemberList(ctx)
			s.Pause(time.Second) // a member's ID is a hash of its URL and the current second
			// Not a voter's URL: after a restart, etcd replays even refused additions, and would dial itself.
			_, twice := c.MemberAddAsLearner(ctx, []string{nobody})
			_, second := c.MemberAddAsLearner(ctx, []string{strings.Replace(nobody, "250", "251", 1)})
			_, early := c.MemberPromote(ctx, r.Member.ID)
			_, taken := c.MemberRemove(ctx, r.Member.ID)
			after, again := c.MemberList(ctx)
			if listed != nil || again != nil {
				return seen(errors.Join(listed, again))
			}
			new := list.Members[slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID == r.Member.ID })]
			return strings.Join([]string{fmt.Sprintf("%d %q %t %d", len(list.Members), new.Name, new.IsLearner, len(new.ClientURLs)), refused(twice), refused(second), refused(early), refused(taken), fmt.Sprint(len(after.Members))}, ", ")
		}, `4 "" true 0, peer URL exists, too many learners, not ready, done, 3`},
	}
}

// objects returns the claims about an API server. They use a temporary namespace.
func objects() []Claim {
	const ns = "ha-install-fidelity"
	in := func(f func(context.Context, *Scene, *kube.Client) string) func(context.Context, *Scene) string {
		return func(ctx context.Context, s *Scene) string { return f(ctx, s, s.api(ctx)) }
	}
	return []Claim{
		{"an API server is ready", []string{"GET /readyz"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			return seen(c.Readyz(ctx))
		}), "done"},
		{"what is not there is not found", []string{"GET"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			_, node := c.CoreV1().Nodes().Get(ctx, "none", metav1.GetOptions{})
			_, lease := c.CoordinationV1().Leases("kube-system").Get(ctx, "none", metav1.GetOptions{})
			return reason(node) + ", " + reason(lease) + ", " + reason(c.CoreV1().Secrets("kube-system").Delete(ctx, "bootstrap-token-none", metav1.DeleteOptions{}))
		}), "NotFound, NotFound, NotFound"},
		{"a namespace is made once, and nothing in one that is not there", []string{"POST", "DELETE"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			object := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}
			_, first := c.CoreV1().Namespaces().Create(ctx, object, metav1.CreateOptions{})
			_, second := c.CoreV1().Namespaces().Create(ctx, object, metav1.CreateOptions{})
			_, nowhere := c.CoreV1().ConfigMaps(ns+"-none").Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, metav1.CreateOptions{})
			return reason(first) + ", " + reason(second) + ", " + reason(nowhere)
		}), "done, AlreadyExists, NotFound"},
		{"an update of what has changed meanwhile is a conflict", []string{"PUT"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			maps := c.CoreV1().ConfigMaps(ns)
			old, err := maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "a", Labels: map[string]string{"of": "a"}}, Data: map[string]string{"k": "1"}}, metav1.CreateOptions{})
			if err != nil {
				return seen(err)
			}
			now := old.DeepCopy()
			now.Data["k"] = "2"
			_, first := maps.Update(ctx, now, metav1.UpdateOptions{})
			_, second := maps.Update(ctx, now, metav1.UpdateOptions{})
			got, err := maps.Get(ctx, "a", metav1.GetOptions{})
			if err != nil {
				return seen(err)
			}
			return reason(first) + ", " + reason(second) + ", " + got.Data["k"]
		}), "done, Conflict, 2"},
		{"objects are listed by their labels", []string{"GET"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			var found []string
			for _, selector := range []string{"of=a", "of=b"} {
				list, err := c.CoreV1().ConfigMaps(ns).List(ctx, metav1.ListOptions{LabelSelector: selector})
				if err != nil {
					return seen(err)
				}
				found = append(found, fmt.Sprint(len(list.Items)))
			}
			return strings.Join(found, " ")
		}), "1 0"},
		{"objects are deleted by their labels, together", []string{"DELETE"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			maps := c.CoreV1().ConfigMaps(ns)
			for _, name := range []string{"c1", "c2"} {
				if _, err := maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"of": name}}}, metav1.CreateOptions{}); err != nil {
					return seen(err)
				}
			}
			end := reason(maps.DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: "of=c1"}))
			_, first := maps.Get(ctx, "c1", metav1.GetOptions{})
			_, second := maps.Get(ctx, "c2", metav1.GetOptions{})
			return end + ", " + reason(first) + ", " + reason(second)
		}), "done, NotFound, done"},
		{"a secret's texts are kept as data", []string{"POST"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			_, err := c.CoreV1().Secrets(ns).Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "s"}, StringData: map[string]string{"k": "text"}}, metav1.CreateOptions{})
			if err != nil {
				return seen(err)
			}
			got, err := c.CoreV1().Secrets(ns).Get(ctx, "s", metav1.GetOptions{})
			if err != nil {
				return seen(err)
			}
			return string(got.Data["k"]) + fmt.Sprint(len(got.StringData))
		}), "text0"},
		{"what is applied differs until it is there, and a dry run changes nothing", []string{"PATCH"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			objects, err := kube.Decode([]byte("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: applied, namespace: " + ns + "}\ndata: {k: text}\n"))
			if err != nil {
				return seen(err)
			}
			var all []string
			for range 2 {
				differs, dry := c.Differ(ctx, objects)
				_, get := c.CoreV1().ConfigMaps(ns).Get(ctx, "applied", metav1.GetOptions{})
				changed, apply := c.Apply(ctx, objects)
				all = append(all, fmt.Sprint(differs, " ", seen(dry), " ", reason(get), " ", changed, " ", seen(apply)))
			}
			return strings.Join(all, ", ")
		}), "true done NotFound 1 done, false done done 0 done"},
		{"a client is who its certificate says", []string{"POST"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			user, groups, err := c.WhoAmI(ctx)
			slices.Sort(groups)
			return strings.Join(append([]string{user}, groups...), " ") + " " + seen(err)
		}), "kubernetes-admin kubeadm:cluster-admins system:authenticated done"},
		{"a namespace that goes takes along what is in it", []string{"DELETE"}, in(func(ctx context.Context, s *Scene, c *kube.Client) string {
			gone := c.CoreV1().Namespaces().Delete(ctx, ns, metav1.DeleteOptions{})
			for ctx.Err() == nil {
				if _, err := c.CoreV1().Namespaces().Get(ctx, ns, metav1.GetOptions{}); apierrors.IsNotFound(err) {
					break
				}
				s.Pause(200 * time.Millisecond)
			}
			_, err := c.CoreV1().ConfigMaps(ns).Get(ctx, "a", metav1.GetOptions{})
			return reason(gone) + ", " + reason(err)
		}), "done, NotFound"},
		{"every node and each of its static pods is in the API, labelled, and runs, as flannel does", []string{"GET", "PUT /api/v1/nodes"}, in(func(ctx context.Context, s *Scene, c *kube.Client) string {
			list, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
			if err != nil {
				return seen(err)
			}
			var all, names []string
			for _, n := range list.Items {
				all, names = append(all, fmt.Sprint(n.Name, kube.IsControlPlane(&n), kube.NodeState(&n))), append(names, n.Name)
			}
			return strings.Join(all, " ") + " " + seen(errors.Join(c.ControlPlaneRunning(ctx, s.Host.Name()), c.FlannelRuns(ctx, names...)))
		}), "cp-1trueReady cp-2trueReady cp-3trueReady w-1falseReady done"},
		namesResolve(),
		logsAreFound(),
		podStateIsFound(),
		dataDirectoriesAreFound(),
		aHostTellsItsTimes(),
		nothingStandsInTheWayOfABoot(),
		{"one scheduler and one controller-manager lead", []string{"GET"}, in(func(ctx context.Context, _ *Scene, c *kube.Client) string {
			leaders, err := c.Leaders(ctx)
			return fmt.Sprint(len(leaders), " ", seen(err))
		}), "2 done"},
	}
}

// reason is why the API refused.
func reason(err error) string {
	if why := apierrors.ReasonForError(err); why != metav1.StatusReasonUnknown {
		return string(why)
	}
	return seen(err)
}

// Reset returns the claims about a host after a reset.
func Reset() []Claim {
	return []Claim{
		podNetworkEnds(), pluginsEnd(), policyRulesEnd(),
		{"a kubelet without configuration is started, but does not run", []string{"systemctl start", "systemctl stop", "systemctl show"}, func(ctx context.Context, s *Scene) string {
			const kubelet = "kubelet.service"
			ends := s.ends(ctx, []string{"systemctl", "start", kubelet})
			state := s.answers(ctx, activeState(kubelet))
			return fmt.Sprint(ends, " ", state != "active", " ", s.ends(ctx, []string{"systemctl", "stop", kubelet}, []string{"systemctl", "disable", kubelet}), " ", s.answers(ctx, loadState(kubelet)))
		}, "done true done, done loaded"},
		{"images stay where they are", []string{"ctr -n k8s.io images ls"}, func(ctx context.Context, s *Scene) string {
			out, end := s.query(ctx, "ctr", "-n", "k8s.io", "images", "ls")
			return fmt.Sprint(strings.Count(out, "\n") > 1, " ", end)
		}, "true done"},
		{"kubeadm has nothing left to take off, and is content", []string{"step"}, func(ctx context.Context, s *Scene) string {
			r, err := s.Host.Step(ctx, host.Step{ID: "fidelity-reset-1", Argv: []string{"kubeadm", "reset", "--force", "--skip-phases", "preflight,remove-etcd-member"}})
			return fmt.Sprint(seen(err), " ", r.Code, " ", s.read(ctx, "/etc/kubernetes/admin.conf"))
		}, "done 0 not there"},
	}
}
