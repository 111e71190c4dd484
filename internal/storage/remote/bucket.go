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

// partTimeout bounds the time in which a server takes 16 MiB, a part of a file.
const partTimeout = 5 * time.Minute

// bucket is the server of the s3 addresses of one bucket: s3://BUCKET/KEY. Only open may be called
// concurrently.
type bucket struct {
	name     string
	endpoint *url.URL
	keys     *credentials.Credentials
	region   string
	client   *minio.Client // for region
}

// errKeysInURL refuses s3://KEY:SECRET@BUCKET.
var errKeysInURL = errors.New("an s3:// URL cannot hold keys; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE")

// newBucket connects to the bucket of an address as the AWS CLI does: with the keys, endpoint and
// region of the environment or the profile. Without keys, it can read public buckets.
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

// locate asks for the region of the bucket. This is the one request that minio does not retry.
func (b *bucket) locate(ctx context.Context) (region string, err error) {
	client, err := b.clientFor("")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	err = persist(ctx, func() (err error) {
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

// inRegion calls do, which uses b.client. If the bucket turns out to be in another region, inRegion
// switches to that region and calls do again.
func (b *bucket) inRegion(ctx context.Context, do func() error) error {
	err := do()
	answer := minio.ToErrorResponse(err)
	if answer.Region == "" && (answer.StatusCode == http.StatusMovedPermanently || answer.StatusCode == http.StatusBadRequest) {
		answer.Region, _ = b.locate(ctx) // if this fails too, err says more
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

// split returns the bucket and the key of an address.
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

// list is find within the current region.
func (b *bucket) list(ctx context.Context, address string) ([]object, error) {
	name, key := split(address)
	if key != "" {
		info, err := b.client.StatObject(ctx, name, key, minio.StatObjectOptions{})
		if err == nil {
			return []object{{address, info.Size, info.LastModified.Truncate(time.Second)}}, nil
		}
		if minio.ToErrorResponse(err).StatusCode != http.StatusNotFound {
			return nil, err
		}
		key += "/"
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var all []object
	for info := range b.client.ListObjects(ctx, name, minio.ListObjectsOptions{Prefix: key, Recursive: true}) {
		if info.Err != nil {
			return nil, info.Err
		}
		if !strings.HasSuffix(info.Key, "/") { // folders that a program has made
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
	if err != nil && ctx.Err() != nil { // the server was silent; minio has retried other failures
		return nil, 0, transient{error: err}
	}
	if err == nil && from > 0 && !info.LastModified.Equal(o.changed) { // the bytes so far are of another version
		r.Close()
		return b.open(ctx, o, 0)
	}
	return r, from, explain(err)
}

// Put writes a file, from its beginning, to an address of S3.
func Put(ctx context.Context, address string, f *os.File) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	return put(ctx, address, f, size)
}

// Try writes an empty file beside an address of S3 and removes it, to show early that files can
// be written there.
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
	_ = b.remove(ctx, beside) // some may write, but not delete
	return nil
}

// writable says what an address must look like.
func writable(address string) error {
	if _, key := split(address); !isS3(address) || key == "" {
		return errorAt(address, errors.New("only addresses such as s3://bucket/name can be written"))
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
	quiet := time.AfterFunc(partTimeout, func() { cancel(fmt.Errorf("the server accepted nothing for %s", partTimeout)) })
	defer quiet.Stop()
	err = b.inRegion(ctx, func() error {
		content := io.NewSectionReader(r, 0, size)
		body := struct {
			io.Reader
			io.Seeker // minio retries only what it can rewind
		}{&progressReader{r: content, read: func(int) { quiet.Reset(partTimeout); progress.Advance(ctx) }}, content}
		_, err := b.client.PutObject(ctx, name, key, body, size, minio.PutObjectOptions{})
		return err
	})
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return errorAt(address, err)
}

// explain adds what helps to an error of S3.
func explain(err error) error {
	if err == nil {
		return nil
	}
	said := strings.TrimSuffix(err.Error(), ".")
	switch minio.ToErrorResponse(err).Code {
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		if role := os.Getenv("AWS_ROLE_ARN"); role != "" {
			return fmt.Errorf("%s; check the permissions of the role %s, or of the keys that take precedence over it; "+
				"outside AWS, the role is used only if AWS_ENDPOINT_URL_STS is set", said, role)
		}
		return fmt.Errorf("%s; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE", said)
	case minio.NoSuchBucket:
		return fmt.Errorf("%s; is AWS_ENDPOINT_URL set, if the bucket is not with AWS?", said)
	}
	return err
}
