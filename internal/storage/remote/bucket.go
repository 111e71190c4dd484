package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/retry"
)

// partTimeout is how long an S3 server may take to accept one 16 MiB part of an upload.
const partTimeout = 5 * time.Minute

// bucket implements the server interface for the s3://BUCKET/KEY URLs of one S3 bucket. Only its open method may be
// called concurrently.
type bucket struct {
	name     string
	endpoint *url.URL
	keys     *credentials.Credentials
	region   string
	// client is the S3 client. It is configured for the AWS region that the region field currently holds.
	client *minio.Client
}

// errKeysInURL is the error for a URL with embedded credentials, such as s3://KEY:SECRET@BUCKET.
var errKeysInURL = errors.New("an s3:// URL must not contain access keys; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE")

// newBucket connects to the bucket of an s3:// URL. Like the AWS CLI, it takes the credentials, endpoint and region
// from the environment or the AWS profile. Without credentials, it can still read public buckets.
func newBucket(ctx context.Context, address string) (*bucket, error) {
	if pathscope.RedactURL(address) != address {
		return nil, errKeysInURL
	}
	endpoint, region, err := awsSettings()
	if err != nil {
		return nil, err
	}
	keys, err := awsKeys(ctx, endpoint, region)
	if err != nil {
		return nil, err
	}

	name, _ := split(address)
	b := &bucket{name: name, endpoint: endpoint, keys: keys}
	if region == "" {
		if region, err = b.locate(ctx); err != nil {
			return nil, explain(err)
		}
	}
	b.region = region
	b.client, err = b.clientFor(region)
	return b, err
}

func (b *bucket) clientFor(region string) (*minio.Client, error) {
	return minio.New(b.endpoint.Host, &minio.Options{Secure: b.endpoint.Scheme == "https", Region: region, Creds: b.keys})
}

// locate looks up the bucket's region. It retries transient failures itself, because this is the only request that the
// minio client does not retry.
func (b *bucket) locate(ctx context.Context) (region string, err error) {
	client, err := b.clientFor("")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	err = withRetries(ctx, func() (err error) {
		region, err = client.GetBucketLocation(ctx, b.name)
		switch answer := minio.ToErrorResponse(err); {
		case answer.Region != "":
			region, err = answer.Region, nil
		case retry.Transient(answer.StatusCode):
			err = transient{error: err}
		case errors.As(err, new(*url.Error)):
			err = transportError(err)
		}
		return err
	})
	return region, err
}

// inRegion runs a callback that sends S3 requests through b.client. If the bucket turns out to be in another AWS region
// than the client's, inRegion switches the client to that region and runs the callback again.
func (b *bucket) inRegion(ctx context.Context, do func() error) error {
	err := do()
	answer := minio.ToErrorResponse(err)
	if answer.Region == "" && (answer.StatusCode == http.StatusMovedPermanently || answer.StatusCode == http.StatusBadRequest) {
		answer.Region, _ = b.locate(ctx) // Ignore this error: the original one is more informative.
	}
	if answer.Region == "" || answer.Region == b.region {
		return explain(err)
	}
	client, err := b.clientFor(answer.Region)
	if err != nil {
		return err
	}
	b.region, b.client = answer.Region, client
	return explain(do())
}

// split returns the bucket and the key of an s3:// URL.
func split(address string) (bucket, key string) {
	bucket, key, _ = strings.Cut(strings.TrimPrefix(address, "s3://"), "/")
	return bucket, strings.Trim(key, "/")
}

// find implements server.
func (b *bucket) find(ctx context.Context, address string) (all []object, err error) {
	err = b.inRegion(ctx, func() error {
		all, err = b.list(ctx, address)
		return err
	})
	return all, err
}

// list returns the object at an s3:// URL, or else all objects below it. Unlike find, it does not retry if the bucket
// turns out to be in another region.
func (b *bucket) list(ctx context.Context, address string) ([]object, error) {
	name, key := split(address)
	if key == "" {
		return b.listBelow(ctx, name, "")
	}
	if strings.HasSuffix(address, "/") {
		return b.listBelow(ctx, name, key+"/")
	}

	info, err := b.client.StatObject(ctx, name, key, minio.StatObjectOptions{})
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusNotFound:
		return b.listBelow(ctx, name, key+"/")
	case http.StatusForbidden:
		// A role that is limited to "team/*" may list that folder, but may not ask whether an object "team" exists.
		if all, listErr := b.listBelow(ctx, name, key+"/"); listErr == nil {
			return all, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return []object{{address, info.Size, info.LastModified.Truncate(time.Second)}}, nil
}

// listBelow returns the objects whose keys begin with prefix, or ErrAbsent if there are none.
func (b *bucket) listBelow(ctx context.Context, name, prefix string) ([]object, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var all []object
	for info := range b.client.ListObjects(ctx, name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if info.Err != nil {
			return nil, info.Err
		}
		// Skip keys that end in a slash, which some programs create as directory markers.
		if !strings.HasSuffix(info.Key, "/") {
			all = append(all, object{"s3://" + path.Join(name, info.Key), info.Size, info.LastModified.Truncate(time.Second)})
		}
	}
	if len(all) == 0 {
		return nil, ErrAbsent
	}
	return all, nil
}

// open implements server.
func (b *bucket) open(ctx context.Context, o object, from int64) (io.ReadCloser, int64, error) {
	name, key := split(o.address)
	var opts minio.GetObjectOptions
	if from > 0 {
		if err := opts.SetRange(from, 0); err != nil {
			return nil, 0, err
		}
	}
	r, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, name, key, opts)
	// The request timed out, so retry it. The minio client has already retried all other failures.
	if err != nil && ctx.Err() != nil {
		return nil, 0, transient{error: err}
	}
	// The object has changed since the earlier bytes were downloaded, so start over.
	if err == nil && from > 0 && !info.LastModified.Equal(o.changed) {
		r.Close()
		return b.open(ctx, o, 0)
	}
	return r, from, explain(err)
}

// Put uploads the whole content of a file to an s3:// URL.
func Put(ctx context.Context, address string, f *os.File) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	return put(ctx, address, f, size)
}

// Try checks that an s3:// URL is writable, so that a problem shows up before the real upload. It uploads an empty
// object next to the URL, and then deletes that object.
func Try(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	if err := writable(address); err != nil {
		return err
	}
	beside := address + ".lockstep-try"
	if err := put(ctx, beside, strings.NewReader(""), 0); err != nil {
		return err
	}
	b, err := newBucket(ctx, address)
	if err != nil {
		return err
	}
	_ = b.remove(ctx, beside) // Ignore the error: some credentials allow writing but not deleting.
	return nil
}

// writable returns an error unless the address has the form s3://bucket/name.
func writable(address string) error {
	if _, key := split(address); !isS3(address) || key == "" {
		return errorAt(address, errors.New("cannot write to this URL: only S3 URLs such as s3://bucket/name are supported"))
	}
	return nil
}

func put(ctx context.Context, address string, r io.ReaderAt, size int64) error {
	if err := writable(address); err != nil {
		return err
	}
	name, key := split(address)
	b, err := newBucket(ctx, address)
	if err != nil {
		return errorAt(address, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	quiet := time.AfterFunc(partTimeout, func() {
		cancel(fmt.Errorf("the upload stalled: the server accepted nothing for %s", partTimeout))
	})
	defer quiet.Stop()
	err = b.inRegion(ctx, func() error {
		content := io.NewSectionReader(r, 0, size)
		body := struct {
			io.Reader
			io.Seeker // The minio client retries an upload only if it can rewind the body.
		}{&progressReader{r: content, read: func(int) { quiet.Reset(partTimeout); progress.Advance(ctx) }}, content}
		_, err := b.client.PutObject(ctx, name, key, body, size, minio.PutObjectOptions{})
		return err
	})
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return errorAt(address, err)
}

// explain adds advice for the user to common S3 errors.
func explain(err error) error {
	if err == nil {
		return nil
	}
	said := strings.TrimSuffix(err.Error(), ".")
	switch minio.ToErrorResponse(err).Code {
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		if role := os.Getenv("AWS_ROLE_ARN"); role != "" {
			return fmt.Errorf("%s; check the permissions of the role %s. If access keys are set, check those instead, because they take "+
				"precedence. Outside AWS, also set AWS_ENDPOINT_URL_STS to use the role", said, role)
		}
		return fmt.Errorf("%s; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE", said)
	case minio.NoSuchBucket:
		return fmt.Errorf("%s; check the bucket's name, and set AWS_ENDPOINT_URL if the bucket is not hosted by AWS", said)
	}
	return err
}
