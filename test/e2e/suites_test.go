//go:build e2e

package e2e

import "testing"

// part is one test of a suite.
type part struct {
	name string
	run  func(*testing.T)
}

// quickSuite is what `make e2e` runs.
const quickSuite = "quick"

// suites returns the parts of each suite. A suite starts from any state of the lab, and must take
// less than an hour. The Makefile's SUITES lists those of `make e2e-long`.
func suites() map[string][]part {
	fresh := part{"a fresh cluster", func(t *testing.T) { needUndisturbed(t) }}
	return map[string][]part{
		quickSuite: {
			{"install", install},
			{"second apply", secondApply},
			{"a cluster is as simulated", madeCluster},
			{"status", onTheCluster(statusWhole)},
			{"backup", backups},
			{"fault 1: power off a master", powerOffMasters},
			{"replace", onTheCluster(func(t *testing.T, path string) { replaceReinstalled(t, path) })},
			{"recover", onTheCluster(recoverFromSurvivor)},
			{"upgrade", upgradeAFlag},
			{"reset", reset},
		},
		"core":           coreSuite(),
		"released":       releasedSuite(),
		"defaults":       {{"the README's inventory", shippedDefaults}},
		"greedy-pods":    {{"pods take everything", podsTakeEverything}},
		"cilium-repairs": ciliumRepairs(),
		"left-alone": {
			{"a burst fills etcd", aBurstFillsEtcd},
			{"a database of the last release", aDatabaseOfTheLastRelease}, // last: it leaves a second worker
		},
		"leavers": {
			{"hosts leave", hostsLeave},
			{"old masters boot", oldMastersBoot},
		},
		"tenants": {
			{"addons left out, and a reboot", tenantsAreSafe},
			{"charts of the last release", chartsOfTheLastRelease},
			{"addons from a bundle", addonsFromABundle},
			{"tenants through every verb", tenantsThroughEveryVerb},
			{"the database is deleted", theDatabaseIsDeleted},
			fresh,
			{"undo without a backup", undoWithoutABackup},
		},
		"lived-in": {
			fresh,
			{"data of addons", addonData},
			{"hopeless addons", hopelessAddons},
			{"addons meet live objects", addonsMeetLiveObjects},
			{"a password that a chart draws", drawnPassword},
			{"turns with the helm program", helmReleases},
			{"a claim that was made again", claimMadeAgain},
			{"quotas and budgets", drains},
			{"pods move for a taint", podsMoveForATaint},
			{"kube-proxy crashes", kubeProxyCrashes},
			{"no mirror pods", withoutMirrorPods},
			{"a stray manifest", strayManifest},
			{"a changed flag", changedFlag},
			{"a rejected setting", rejectedSetting},
			{"a worker rejects a flag", workerRejectsAFlag},
			{"a Job finishes before its drain", jobFinishesBeforeItsDrain},
			{"a renewal by hand", renewalByHand},
			{"a missing host path", missingHostPath},
			{"deleted Nodes", deletedNodes},
			{"restore looks at Nodes", restoreLooksAtNodes},
			{"a worker that a rotation left behind", workerLeftBehind},
			{"a stopped kubelet", stoppedKubelet}, // last: it leaves a changed setting
		},
		"log":         {fresh, {"moments", moments}},
		"application": {{"the first application", firstApplication}},
		"unattended": {
			fresh,
			{"the backups are there", onceProtected(backupsAreThere)},
			{"the backups are deleted", onceProtected(backupsAreDeleted)},
			{"a namespace is deleted", onceProtected(namespaceIsDeleted)},
			{"the masters tell", onTheCluster(theMastersTell)},
			{"all hosts are lost", onceProtected(allHostsAreLost)},
		},
		"shapes": {
			{"one machine", oneMachine},
			{"masters with workers", mastersWithWorkers},
		},
		"maintenance": {{"work on the machines", workOnMachines}},
		"addresses": {
			{"with tenants", renumberedWithTenants},
			{"local balancers", renumberedWithLocalBalancers},
			{"Cilium", renumberedWithCilium},
		},
		"declaration": {
			fresh,
			{"few commands", fewCommands},
			{"edited by hand", editedByHand},
			{"locked out", lockedOut.play},
			{"flannel crashes", flannelCrashes.play},
			{"kube-proxy is deleted", kubeProxyDeleted},
			{"every live item", everyLiveItem},
			{"every item", everyDeclaredItem}, // last: it leaves timers
		},
		"sick":   sickSuite(),
		"causes": {fresh, {"causes", causes}},
		"calls":  {fresh, {"calls", failingCalls}},
		"decay": {
			fresh,
			{"no false alarm", noFalseAlarm}, // first: status warns of restarts for an hour
			{"a stalled disk", aStalledDisk},
			{"swap at the next boot", swapAtTheNextBoot},
			{"an expired kubeconfig", anExpiredKubeconfig},
			{"decayed nodes", decayedNodes},
		},
		"no-false-alarm": {{"status beside tenants", noFalseAlarmWithTenants}},
		"planned-work":   {{"planned work sends nothing", plannedWorkSendsNothing}},
		"no-false-eviction": {
			fresh,
			{"ten minutes without quorum", onTheCluster(lostQuorumEvictsNothing)},
			{"twenty deaths", onTheCluster(deathsMarkNoOtherNode)},
		},
		"manual": {
			{"a calm install", calmInstall},
			{"status on one screen", statusOnOneScreen},
			{"the walk", theManualsWalk},
			{"the pipeline", theManualsPipeline},
			{"the alert of a failed backup", theManualsAlert},
			{"the night without internet", theManualsNight},
		},
		"far": {
			{"install from far away", farInstall},
			{"status from far away", farStatus},
			{"other reads from far away", farReads},
			{"nothing to do from far away", farIdleApply},
			{"drill from far away", farDrill},
			{"a dead master from far away", farDeadMaster},
		},
		"far-verbs": {
			fresh,
			{"certs renew from far away", farRenew},
			{"certs rotate-ca from far away", farRotate},
			{"reboot from far away", farReboot},
			{"restore from far away", farRestore},
			{"recover from far away", farRecover},
			{"replace from far away", farReplace},
			{"remove from far away", farRemove},
			{"upgrade from far away", farUpgrade},
			{"reset from far away", farReset},
		},
		"transfers": {
			{"hosts cannot pass software", hostsCannotPassSoftware},
			{"the etcd step is downloaded on demand", etcdStepOnDemand},
			{"software crosses the line once", softwareCrossesOnce},
		},
		"weight":         weightSuite(),
		"weight-planned": plannedWeightSuite(),
		"machines": {
			{"the VIP on a second card", vipOnASecondCard},
			{"software passes firewalls", softwarePassesFirewalls},
			{"a worker under SELinux", workerUnderSELinux},
			{"a worker with logind", workerWithLogind},
		},
		"kernel": {
			{"a worker with a kernel", workerWithAKernel},
		},
		"arm64": {
			{"an arm64 worker", arm64Worker},
		},
		"network": {
			fresh,
			{"sshd forbids tunnels", forbiddenTunnels},
			{"network policies turned off and on", policiesOffAndOn},
			{"what breaks pods is named", brokenPods},
			{"DNS as kubeadm leaves it", kubeadmsDNS},
			{"addons", chartAddon},
			{"reboot", rebootAll},
			{"backups by schedule", backupsBySchedule},
			{"both balancers start anew", restartBalancers},
			{"NetworkManager restarts", restartNetworkManager},
			{"a configuration that HAProxy refuses", badConfiguration},
			{"a stranger announces the VIP", strangersAdverts},
			{"the service network loses its trust", serviceNetworkLosesTrust}, // last: it installs firewalls
		},
		"restarts": {
			fresh,
			{"planned restarts are not noticed", plannedRestarts},
			{"certificates", expiring},
			{"rotate the CAs", rotateCAs},
			{"changed settings", settings},
			{"JWT login", jwtLogin},
		},
		"sequences": {
			{"a master dies during a finish", masterDiesDuringFinish},
			{"an inventory of the old endpoint", removeWithTheOldEndpoint}, // last: it leaves another VIP
		},
		"walks": {{"random walks", randomWalks}},
		"keys": {
			fresh,
			{"certificates renew themselves", renewingThemselves},
			{"a new key for Secrets", rotateEncryptionKey},
			{"a new key for service accounts", rotateServiceAccountKey},
			{"new hosts in the middle of a rotation", keysOnNewHosts},
			{"intermediate CAs", intermediateCAs}, // last: it installs its own cluster
		},
		"years": {
			{"tenants over the years", tenantsOverTheYears},
		},
		"failures": {
			fresh,
			{"etcd NOSPACE", etcdNoSpace},
			{"defragmenting by timer", defragmentingByTimer},
			{"drill", drills},
			{"zones", zones},
			{"fast failover", fastFailover},
			{"drill with the power taken", drillWithPower},
			{"drill killed", drillsKilled},
		},
		"recovery": {
			fresh,
			{"restore", restores},
			{"recover", recovers},
		},
		"members": {
			fresh,
			{"replace", replaced},
			{"a dead worker", deadWorker},
			{"another distribution", otherDistribution},
		},
		"five-masters": {
			fresh,
			{"grow through faults", grow},
			{"two of five masters lost", twoOfFiveLost},
			{"reset of five masters", func(t *testing.T) { resetOf(t, allHosts, allMasters) }},
		},
		"installs": {
			{"trial", trial},
			{"fault 3: installer killed along the way", fault3},
			{"stopped and planned", stoppedAndPlanned},
			{"fault 3: installer killed once", killedOnce},
		},
		"hosts": {
			{"what breaks real machines", func(t *testing.T) { recreate(t, baseHosts...); refuseRealMachines(t) }},
			{"every source of software", everySource},
			{"packages from the hosts' repositories", ownRepositories},
			{"used hosts", usedHosts},
			{"two families of distributions", twoFamilies},
		},
		"adopt": {
			{"adopt by the guide", adoptByTheGuide},
			{"adopt in KubeOne's way", adoptInKubeOnesWay},
		},
		"layouts": {
			fresh,
			{"groups of nodes", groups},
			{"variants", variants},
			{"balancer on the masters", balancerOnMasters},
			{"restore onto other hosts", restoredElsewhere},
			{"external balancer", externalBalancer},
		},
		"routed": {
			{"install in three subnets", routedInstall},
			{"planned restarts", routedRenew},
			{"reboot", routedReboot},
			{"rotate the CAs", routedRotateCA},
			{"restore", routedRestore},
			{"a dead master", routedDeadMaster},
			{"a stale balancer", routedStaleList},
			{"drill", routedDrills},
			{"replace and remove", routedReplace},
			{"recover", routedRecover},
			{"upgrade", routedUpgrade},
			{"reset", routedReset},
			{"the router is removed", leaveRouted},
		},
		"endpoint":       append([]part{fresh}, endpointSuite()...),
		"endpoint-modes": append([]part{fresh}, endpointModesSuite()...),
		"cilium":         ciliumSuite(),
		"to-cilium":      networkMoveSuite(),
		"routed-dual-stack": {
			{"dual stack", tenantsBehindTheRouter},
			{"the router is removed", leaveRouted},
		},
		"routed-ipv6": {
			{"drills under the database", ipv6OnlyBehindTheRouter},
			{"the router is removed", leaveRouted},
		},
		"ipv6-only": ipv6OnlySuite(),
		"add-ipv6":  addIPv6Suite(),
		"dual-stack": {
			{"install", dualStackInstall},
			{"policies", dualStackPolicies},
			{"status", dualStackStatus},
			{"drill", dualStackDrill},
			{"another second VIP", anotherIPv6VIP},
			{"closed firewalls", dualStackBehindFirewalls},
			{"upgrade", dualStackUpgrade},
			{"restore", dualStackRestore},
			{"replace", dualStackReplace},
			{"reset", dualStackReset},
			{"adopt", adoptInDualStack},
		},
		"upgrades": {
			{"upgrade", upgradeUnnoticed},
			{"upgrade and back", upgradeAndBack},
		},
		"versions": {
			{"every minor in turn", everyMinor},
			{"upgrade by a patch", upgradeByAPatch},
		},
		"upgrade-faults": {
			{"upgrade through faults", upgradeThroughFaults},
			{"upgrade beside a slow disk", upgradeBesideASlowDisk},
		},
		"upgrade-kills": {
			{"upgrade killed everywhere", upgradeKilled},
		},
		"conformance": {
			{"conformance", conformance},
		},
	}
}

// coreSuite is the life of one cluster, from bare hosts to its reset.
func coreSuite() []part {
	return []part{
		{"refusals", refusals},
		{"a broken mirror", brokenMirror},
		{"bare hosts are as simulated", bareHosts},
		{"plan of bare hosts", planBare},
		{"install", install},
		{"second apply", secondApply},
		{"a bundle from an empty cache", createdBundle},
		{"a cluster is as simulated", madeCluster},
		{"lock and history", lockAndHistory},
		{"plan of a finished cluster", planFinished},
		{"asked on a terminal", askedOnTerminal},
		{"status", statusWithFaults},
		{"pods that are cut off", podsCutOff},
		{"network policies", networkPolicies},
		{"fault 1: power off a master", powerOffMasters},
		{"fault 6: power off the balancer with the VIP", powerOffBalancer},
		{"fault 34: all masters lose their power at once", powerOffAllMasters},
		// No write may take a second here. Until all members restart, killed ones keep etcd busy.
		{"backup", backups},
		{"one namespace", oneNamespace},
		{"kubeconfig of a user", kubeconfigOfAUser},
		{"the manual's kubectl", theManualsKubectl},
		{"audit", audited},
		{"a Helm release", oneRelease},
		{"an empty section", safeguards},
		{"the defaults of a new cluster", defaultsAtWork},
		{"a worker that is not listed", unlistedWorker},
		{"etcd members", etcdMembers},
		{"fault 10: two data directories are emptied", emptied},
		{"conflicts", conflicts},
		{"other people's files", otherPeoplesFiles},
		{"reset", reset},
		{"reset hosts are as simulated", resetHosts},
	}
}
