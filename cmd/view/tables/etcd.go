package tables

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
)

// RenderMembers prints the table of etcd members.
func RenderMembers(out io.Writer, all status.EtcdMembers) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "HOST\tMEMBER\tID\tPEER URL\tROLE\tSTATE\tVERSION\tDB\tIN USE\tQUOTA\tBEHIND\tALARMS")
	var why []string
	for _, m := range all.Members {
		role, behind := string(m.Role), "-"
		if m.Leader {
			role = "leader"
		}
		if m.Version != "" {
			behind = fmt.Sprint(m.Behind)
		}
		fmt.Fprintln(w, strings.Join([]string{format.OrDash(m.Host), format.OrDash(m.Name), hexID(m.ID), m.PeerURL, format.OrDash(role), string(m.State), format.OrDash(m.Version),
			dbBytes(m.DBSize), dbBytes(m.DBInUse), dbBytes(m.DBQuota), behind, format.OrDash(strings.Join(m.Alarms, ","))}, "\t"))
		if m.Why != "" {
			why = append(why, m.Name+": "+m.Why)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	renderList(out, "problems", why)
	_, err := fmt.Fprintf(out, "\n%s   %s  leader %s  (%s)\n", all.Quorum, all.State, cmp.Or(all.Leader, "-"), all.Took)
	return err
}

// RenderAlarms prints each etcd alarm with its remedy.
func RenderAlarms(out io.Writer, all status.EtcdMembers) error {
	if len(all.Alarms) == 0 {
		said := "no alarm is raised"
		if !all.State.HasQuorum() {
			said = "no alarm is known"
		}
		_, err := fmt.Fprintf(out, "%s  (%s)\n", said, all.State)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ALARM\tHOST\tMEMBER\tDB\tIN USE\tQUOTA\tWHAT TO DO")
	for _, a := range all.Alarms {
		var of status.EtcdMember
		for _, m := range all.Members {
			if m.ID == a.Member {
				of = m
			}
		}
		fmt.Fprintln(w, strings.Join([]string{a.Kind, format.OrDash(a.Host), hexID(a.Member), dbBytes(of.DBSize), dbBytes(of.DBInUse), dbBytes(of.DBQuota), a.Remedy}, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s  (%s)\n", all.State, all.Took)
	return err
}

func hexID(id quorum.MemberID) string {
	if id == 0 {
		return "-"
	}
	return id.String()
}

func dbBytes(n int64) string {
	if n <= 0 {
		return "-"
	}
	return units.Bytes(n)
}
