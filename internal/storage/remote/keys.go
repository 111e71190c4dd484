package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// awsKeys returns the credentials for S3. Keys in the environment or the profile come first, then the role of
// a web identity, which Kubernetes gives to the service account of a pod. Without either, requests are anonymous.
//
// It does not use credentials.IAM, which falls back to the metadata address of a cloud instance.
func awsKeys(ctx context.Context, s3 *url.URL, region string) (*credentials.Credentials, error) {
	keys := credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}})
	tokenFile := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	sts := stsEndpoint(s3, region)
	if tokenFile == "" || sts == "" {
		return keys, nil
	}
	request := &credentials.CredContext{Context: ctx, Client: &http.Client{Timeout: idleTimeout}}
	if found, err := keys.GetWithContext(request); err != nil || found.AccessKeyID != "" {
		return keys, err
	}

	// This credential provider renews the keys before they expire. It rereads the token file each time, since
	// Kubernetes rotates the token. It is kept out of the chain of other providers, which would hide its errors and
	// send anonymous requests instead.
	role := &credentials.STSWebIdentity{Client: request.Client, STSEndpoint: sts, RoleARN: os.Getenv("AWS_ROLE_ARN")}
	credentials.WithWebIdentityTokenFile(tokenFile)(role)
	keys = credentials.New(retryingRole{role})

	if _, err := keys.GetWithContext(request); err != nil {
		return nil, fmt.Errorf("cannot assume the role %q: %w; check AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE and the role's trust policy", role.RoleARN, err)
	}
	return keys, nil
}

// retryingRole retries the exchange of a token for keys. The minio client retries its own requests, but not this one,
// which it also sends in the middle of a long upload when the keys expire.
type retryingRole struct{ *credentials.STSWebIdentity }

// RetrieveWithCredContext implements credentials.Provider.
func (r retryingRole) RetrieveWithCredContext(request *credentials.CredContext) (keys credentials.Value, err error) {
	err = withRetries(cmp.Or(request.Context, context.Background()), func() error {
		keys, err = r.STSWebIdentity.RetrieveWithCredContext(request)
		return stsError(err)
	})
	return keys, err
}

// stsError marks an error of the token service as transient, unless a later attempt is certain to fail too. The HTTP
// status cannot decide that, because the service reports throttling and the outage of an identity provider as 400.
func stsError(err error) error {
	answer, _ := errors.AsType[credentials.ErrorResponse](err)
	refused := slices.Contains([]string{"AccessDenied", "ExpiredTokenException", "ValidationError"}, answer.STSError.Code)
	switch {
	case errors.As(err, new(*url.Error)):
		return transportError(err)
	case err == nil || refused || errors.As(err, new(*fs.PathError)):
		return err
	}
	return transient{error: err}
}

// stsEndpoint returns the URL of the service that exchanges a token for temporary keys.
//
// It returns "" if the S3 endpoint belongs to another provider and the user has not named such a service.
// The token is a secret that the provider must not see, and keys from AWS would not be valid there.
func stsEndpoint(s3 *url.URL, region string) string {
	if explicit := os.Getenv("AWS_ENDPOINT_URL_STS"); explicit != "" {
		return explicit
	}
	if !s3utils.IsAmazonEndpoint(*s3) {
		return ""
	}

	host := "sts.amazonaws.com"
	if region != "" {
		host = "sts." + region + ".amazonaws.com"
	}
	if strings.HasPrefix(region, "cn-") {
		host += ".cn"
	}
	return "https://" + host
}
