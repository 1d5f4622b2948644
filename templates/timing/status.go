package timing

import "time"

// Status answers within StatusBudget of starting to connect, even if hosts are dead or
// hang. Its queries time out earlier, so that their timeouts appear in the result.
const (
	StatusBudget     = 4500 * time.Millisecond
	StatusEtcdBudget = 4200 * time.Millisecond // etcd members and DNS lookups
	StatusHostBudget = 3500 * time.Millisecond
)

// SecondRound multiplies these budgets for a status that asks again, because it found nothing but late answers.
const SecondRound = 4

// How long status waits for a connection. A silent host gets three times what the others
// took, clamped between MinConnectWait and MaxConnectWait. A host that has sent its SSH
// banner gets MaxConnectWait. A dead host must not delay the report, and a slow one must not
// be reported dead.
const (
	MinConnectWait = 1300 * time.Millisecond
	MaxConnectWait = 2500 * time.Millisecond
)

// LoginWait replaces MaxConnectWait for a host that has sent its SSH banner, unless the user has
// set a timeout. PAM, LDAP and sudo may take seconds on a healthy host.
const LoginWait = 8 * time.Second

// UsualLogin is the part of a status budget that is meant for connecting. A longer login extends it.
const UsualLogin = time.Second
