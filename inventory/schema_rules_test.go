package inventory

// Patterns for the schema. Parse checks more than they do.
const (
	patternLabel     = `^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`
	patternHost      = `^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`
	patternRange     = `\[[0-9a-z]*:[0-9a-z]+(:[0-9]+)?\]`
	patternRelease   = `^v?1\.(3[3-9]|[4-9][0-9]|[1-9][0-9]{2,})\.(0|[1-9][0-9]*)$`
	patternCIDR      = `^[0-9a-fA-F.:]+/[0-9]{1,3}$`
	patternName      = `^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$`
	patternCheck     = `^[A-Za-z][A-Za-z0-9-]*$`
	patternCopy      = `^(sftp://([^:@/]+@)?[^/@?#]+/[^?#]+|s3://[a-z0-9][a-z0-9.-]+[a-z0-9](/[^?#]*)?|masters:///[^/?#]+/[^?#]+)$`
	patternKey       = `^(ssh|ecdsa|sk)-[^ ]+ [A-Za-z0-9+/=]+( .*)?$`
	patternDuration  = `^([0-9]+(\.[0-9]+)?(h|m|s))+$`
	patternCron      = `^(@[a-z]+|\S+( +\S+){4})$`
	patternRecipient = `^age1[0-9a-z]+$`
)

var (
	portRule = object{"minimum": 1, "maximum": 65535}
	ipRule   = object{"anyOf": []object{{"format": "ipv4"}, {"format": "ipv6"}}}
	keysRule = object{"items": object{"type": "string", "pattern": patternKey}, "minItems": 1}
	nonEmpty = object{"minLength": 1}
)

// rules holds the keywords that Go types cannot express, by "Type.field" or "Type".
var rules = map[string]object{
	"Cluster":                      {"patternProperties": object{"^x-": object{"description": "ignored; a place for YAML anchors"}}},
	"Issuer.url":                   {"pattern": "^https://"},
	"Issuer.audiences":             {"minItems": 1},
	"Cluster.apiVersion":           {"const": APIVersion},
	"Cluster.kind":                 {"const": Kind},
	"Metadata.name":                {"pattern": patternLabel},
	"Spec.hostsFrom":               nonEmpty,
	"Group.name":                   {"pattern": patternName, "minLength": 1},
	"Group.labels":                 {"additionalProperties": object{"type": "string", "pattern": patternName}},
	"Kubernetes.version":           {"pattern": patternRelease, "examples": []string{"v1.36.3"}},
	"Endpoint.host":                nonEmpty,
	"Endpoint.port":                {"minimum": 1, "maximum": 65535, "default": DefaultPort},
	"LoadBalancer.mode":            {"default": BalancerDedicated},
	"LoadBalancer.vip":             ipRule,
	"LoadBalancer.interface":       {"maxLength": 15},
	"LoadBalancer.virtualRouterID": {"minimum": 1, "maximum": 255, "default": DefaultVirtualRouterID},
	"Frontend.name":                {"pattern": patternLabel},
	"Receiver.name":                {"pattern": patternLabel},
	"Alerts.metricsPort":           portRule,
	"Frontend.port":                portRule,
	"Frontend.targetPort":          portRule,
	"CNI.port":                     {"minimum": 1, "maximum": 65535, "default": DefaultOverlayPort},
	"SSH.port":                     portRule,
	"SSH.agent":                    {"default": true},
	"SSH.hostKeys":                 keysRule,
	"Bastion.address":              nonEmpty,
	"Bastion.port":                 portRule,
	"Bastion.hostKeys":             keysRule,
	"Host.name":                    {"anyOf": []object{{"pattern": patternHost, "maxLength": 63}, {"pattern": patternRange}}},
	"Host.address":                 nonEmpty,
	"Host.internalAddress":         {"anyOf": []object{{"format": "ipv4"}, {"format": "ipv6"}, {"pattern": patternRange}}},
	"Host.ipv6Address":             {"anyOf": []object{{"format": "ipv6"}, {"pattern": patternRange}}},
	"Host.role":                    {"enum": []Role{RoleControlPlane, RoleLoadBalancer, RoleWorker, roleMaster}},
	"Host.labels":                  {"additionalProperties": object{"type": "string", "pattern": patternName}},
	"Taint.key":                    nonEmpty,
	"Taint.value":                  {"pattern": patternName},
	"Taint.effect":                 {"enum": []string{"NoSchedule", "PreferNoSchedule", "NoExecute"}},
	"Network.podCIDR":              {"pattern": patternCIDR, "default": DefaultPodCIDR},
	"Network.serviceCIDR":          {"pattern": patternCIDR, "default": DefaultServiceCIDR},
	"IPv6Networks.podCIDR":         {"pattern": patternCIDR},
	"IPv6Networks.serviceCIDR":     {"pattern": patternCIDR},
	"Network.dnsDomain":            {"default": DefaultDNSDomain},
	"CNI.plugin":                   {"default": CNIFlannel},
	"Cilium.version":               {"pattern": "^v?" + ciliumPatch.String()[1:]},
	"CNI.backend":                  {"default": CNIBackendVXLAN},
	"LoadBalancer.ipv6VIP":         {"format": "ipv6"},
	"LoadBalancer.dnsName":         nonEmpty,
	"Spec": {
		"anyOf": []object{{"required": []string{"hosts"}, "properties": object{"hosts": object{"minItems": 1}}}, {"required": []string{"hostsFrom"}}},
		"if":    object{"properties": object{"loadBalancer": having("mode", BalancerLocal)}, "required": []string{"loadBalancer"}},
		"else":  object{"properties": object{"endpoint": object{"required": []string{"host"}}}, "required": []string{"endpoint"}},
	},
	"CNI": {
		"if":   having("plugin", CNIManifests),
		"then": object{"required": []string{"manifests"}},
		"else": object{"properties": object{"manifests": false}},
	},
	"Software.skipSignatures": {"items": object{"type": "string", "enum": Signed}},
	"Software": {
		"if":   having("source", SourceBundle),
		"then": object{"required": []string{"bundle"}},
		"else": object{"not": object{"required": []string{"source", "bundle"}}},
	},
	"BackupCopy.to":         {"pattern": patternCopy, "examples": []string{"sftp://backup@nas.example.com/srv/backups", "s3://bucket/prefix", "masters:///var/backups/ha-install"}},
	"BackupCopy.endpoint":   {"pattern": `^https?://[^/@?#]+/?$`},
	"Etcd.defragmentWindow": {"examples": []string{"Sun 03:00-05:00"}},
	"Certificates.window":   {"examples": []string{"02:00-05:00", "Sat,Sun 22:00-04:00"}},
	"Backup.schedule":       {"pattern": patternDuration + "|" + patternCron + "|^off$", "examples": []string{"24h", "0 2 * * *", ScheduleOff}},
	"Backup.keep":           {"minimum": 1, "default": DefaultBackupKeep},
	"Backup.recipients":     {"items": object{"type": "string", "pattern": patternRecipient}},
	"Preflight.ignoreErrors": {"items": object{
		"type": "string", "pattern": patternCheck, "not": object{"enum": []string{"all", "All", "ALL"}},
	}},
}

// having is the condition that a property is present and has the given value.
func having(property string, value any) object {
	return object{"properties": object{property: object{"const": value}}, "required": []string{property}}
}
