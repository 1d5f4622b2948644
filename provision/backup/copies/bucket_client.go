package copies

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

const defaultRegion = "us-east-1"

// attempts limits the tries of a request after connection errors or retryable
// responses. minio backs off between them.
const attempts = 3

var (
	// regionName keeps a server's answer from naming any host but Amazon's.
	regionName = regexp.MustCompile(`^[\w-]+$`)
	// expectedRegion finds the region in the message of a server that has no field for it.
	expectedRegion = regexp.MustCompile(`expecting ['"]([\w-]+)['"]`)
)

// regionalClient signs its requests for one region.
type regionalClient struct {
	minio.Core
	region string
}

// firstRegion is the region to try first.
func firstRegion(c inventory.BackupCopy, baseDir string) string {
	var ofEndpoint string
	if u, err := url.Parse(c.Endpoint); err == nil {
		ofEndpoint = s3utils.GetRegionFromURL(*u)
	}
	return cmp.Or(c.Region, ofEndpoint, usersRegion(sshconn.Absolute(c.CredentialsFile, baseDir)), defaultRegion)
}

func amazonHost(region string) string { return "s3." + region + ".amazonaws.com" }

func (b *bucket) clientFor(region string) (*regionalClient, error) {
	address := amazonHost(region)
	if b.endpoint != nil {
		address = b.endpoint.Host
	}
	client, err := minio.New(address, &minio.Options{Creds: b.keys, Secure: b.secure(), Region: region, Transport: b.transport, MaxRetries: attempts})
	return &regionalClient{minio.Core{Client: client}, region}, err
}

// do sends a request, and explains its error. Unless the inventory sets the region, it follows the storage to another.
// That costs no request if the first region is right, and needs no permission.
func (b *bucket) do(ctx context.Context, request func(minio.Core) error) error {
	client := b.client.Load()
	err := request(client.Core)
	said := minio.ToErrorResponse(err)
	if b.regionIsSet || !mayBeRegion(said) {
		return b.explain(err, client.region)
	}
	region := regionIn(said)
	if region == "" && b.endpoint != nil {
		region = b.askRegion(ctx)
	}
	if region == "" || region == client.region {
		return b.explain(err, client.region)
	}
	other, unfit := b.clientFor(region)
	if unfit != nil {
		return unfit
	}
	again := request(other.Core)
	if !mayBeRegion(minio.ToErrorResponse(again)) {
		b.client.Store(other)
	} else if regionIn(said) == "" { // the guess was wrong, so the first refusal has the cause
		return b.explain(err, client.region)
	}
	return b.explain(again, region)
}

// askRegion is for a storage whose refusals name no region. If it does not tell, the default is tried:
// the user's AWS_REGION may be meant for Amazon alone.
func (b *bucket) askRegion(ctx context.Context) string {
	client, err := b.clientFor("")
	if err != nil {
		return defaultRegion
	}
	region, _ := client.GetBucketLocation(ctx, b.name) // "" after an error
	return cmp.Or(regionName.FindString(region), defaultRegion)
}

// mayBeRegion reports whether some storage answers like that to a request for the wrong region.
func mayBeRegion(said minio.ErrorResponse) bool {
	return said.StatusCode >= http.StatusMultipleChoices && said.StatusCode <= http.StatusForbidden
}

// regionIn returns the bucket's region according to a refusal, or "".
func regionIn(said minio.ErrorResponse) string {
	if match := expectedRegion.FindStringSubmatch(said.Message); said.Region == "" && match != nil {
		return match[1]
	}
	return regionName.FindString(said.Region)
}

// maxClockSkew is how far Amazon lets the time of a signature be from its own.
const maxClockSkew = 15 * time.Minute

// explain names the cause of a failed request that was signed for a region.
func (b *bucket) explain(err error, region string) error {
	if err == nil {
		return nil
	}
	said := minio.ToErrorResponse(err)
	ahead, actual := time.Duration(b.transport.ahead.Load()), regionIn(said)
	redirected := mayBeRegion(said) && said.StatusCode < http.StatusBadRequest
	switch {
	case said.Code == minio.NoSuchKey:
		return fmt.Errorf("%s: %w", said.Key, fs.ErrNotExist)
	case said.Code == minio.NoSuchBucket:
		return fmt.Errorf("there is no bucket %s: %w\nrun: create it, or fix the URL", b.name, err)
	case said.Code == "RequestTimeTooSkewed", said.StatusCode == http.StatusForbidden && ahead.Abs() > maxClockSkew:
		return fmt.Errorf("%s: %w\nrun: set the clock, for example with timedatectl set-ntp true", describeSkew(ahead), err)
	case actual != "" && actual != region && (redirected || said.StatusCode == http.StatusBadRequest):
		return fmt.Errorf("the bucket %s is in the region %s, not in %s: %w\nrun: set this destination's region to %[2]s, or remove it", b.name, actual, region, err)
	case redirected:
		return fmt.Errorf("the bucket %s is not in the region %s at this endpoint: %w\nrun: set this destination's region and endpoint", b.name, region, err)
	}
	switch said.Code {
	case minio.AccessDenied:
		return fmt.Errorf("the storage refuses the credentials of %s (%s): %w\nrun: allow them s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject",
			b.source, said.Code, err)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return fmt.Errorf("the storage refuses the credentials of %s (%s): %w", b.source, said.Code, err)
	}
	return err
}

func describeSkew(ahead time.Duration) string {
	switch by := ahead.Abs().Round(time.Minute); {
	case by == 0:
		return "this machine's clock differs from the storage's"
	case ahead > 0:
		return fmt.Sprintf("this machine's clock is %s ahead of the storage's", by)
	default:
		return fmt.Sprintf("this machine's clock is %s behind the storage's", by)
	}
}
