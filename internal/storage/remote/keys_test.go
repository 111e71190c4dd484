package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const testRole = "arn:aws:iam::000000000000:role/training"

// serveRole runs a token service and a private bucket, and gives this process the variables of a pod with a role.
// The service exchanges the token "valid-X" for the key "key-X", which expires at the given time. The bucket's
// only object, team/who, contains the key that has signed the request. serveRole returns a function that sets the token.
func serveRole(t *testing.T, expires time.Time) (setToken func(string)) {
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, valid := strings.CutPrefix(r.FormValue("WebIdentityToken"), "valid-")
		if !valid || r.FormValue("RoleArn") != testRole {
			http.Error(w, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>AccessDenied</Code><Message>not trusted</Message></Error></ErrorResponse>`, http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
			<Credentials><AccessKeyId>key-%s</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><Expiration>%s</Expiration></Credentials>
			</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, name, expires.Format(time.RFC3339))
	}))
	t.Cleanup(sts.Close)

	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ := strings.Cut(credential, "/")
		if key == "" || r.URL.Path != "/team/who" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		http.ServeContent(w, r, "who", time.Unix(1e9, 0), strings.NewReader(key))
	}))
	t.Cleanup(s3.Close)

	tokenFile := filepath.Join(t.TempDir(), "token")
	setProfiles(t, "")
	for name, value := range map[string]string{
		"AWS_REGION": "us-east-1", "AWS_ENDPOINT_URL": s3.URL, "AWS_ENDPOINT_URL_STS": sts.URL,
		"AWS_ROLE_ARN": testRole, "AWS_WEB_IDENTITY_TOKEN_FILE": tokenFile,
		"AWS_ACCESS_KEY_ID": "", "AWS_ACCESS_KEY": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SECRET_KEY": "",
	} {
		t.Setenv(name, value)
	}
	return func(token string) {
		if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func download(t *testing.T, address string) (string, error) {
	path, err := (&Copies{Dir: t.TempDir()}).Get(t.Context(), address)
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(path)
	return string(text), err
}

func TestRoleOfAServiceAccount(t *testing.T) {
	setToken := serveRole(t, time.Now().Add(time.Hour))
	setToken("valid-pod")
	if key, err := download(t, "s3://team/who"); err != nil || key != "key-pod" {
		t.Errorf("signed with %q, %v", key, err)
	}
	if _, err := download(t, "s3://other/who"); err == nil || !strings.Contains(err.Error(), testRole) {
		t.Errorf("a bucket that the role may not read: %v", err)
	}

	t.Setenv("AWS_ACCESS_KEY_ID", "own")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	if key, err := download(t, "s3://team/who"); err != nil || key != "own" {
		t.Errorf("keys must take precedence over the role, but the request was signed with %q, %v", key, err)
	}
}

func TestRoleThatCannotBeAssumed(t *testing.T) {
	setToken := serveRole(t, time.Now().Add(time.Hour))
	if _, err := download(t, "s3://team/who"); err == nil || !strings.Contains(err.Error(), os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")) {
		t.Errorf("without the token file: %v", err)
	}

	setToken("T0KEN")
	if _, err := download(t, "s3://team/who"); err == nil || !strings.Contains(err.Error(), "not trusted") || strings.Contains(err.Error(), "T0KEN") {
		t.Errorf("with a token that is refused: %v", err)
	}
}

func TestExpiredKeysAreRenewedWithTheCurrentToken(t *testing.T) {
	setToken := serveRole(t, time.Now().Add(-time.Hour))
	setToken("valid-first")
	keys, err := awsKeys(t.Context(), &url.URL{Host: "minio.test"}, "us-east-1")
	if err != nil {
		t.Fatal(err)
	}

	setToken("valid-rotated")
	if got, err := keys.GetWithContext(nil); err != nil || got.AccessKeyID != "key-rotated" {
		t.Errorf("got the key %q, %v", got.AccessKeyID, err)
	}
}

func TestAnotherProviderIsReadAnonymously(t *testing.T) {
	setToken := serveRole(t, time.Now().Add(time.Hour))
	setToken("valid-pod")
	public := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("WebIdentityToken") != "" || r.Header.Get("Authorization") != "" {
			t.Errorf("%s %s has credentials", r.Method, r.URL)
		}
		http.ServeContent(w, r, "file", time.Unix(1e9, 0), strings.NewReader("public"))
	}))
	t.Cleanup(public.Close)
	t.Setenv("AWS_ENDPOINT_URL", public.URL)
	t.Setenv("AWS_ENDPOINT_URL_STS", "")

	// Stop before the download if it would contact anything but the mock.
	if sts := stsEndpoint(&url.URL{Host: public.Listener.Addr().String()}, "us-east-1"); sts != "" {
		t.Fatalf("the token would go to %s", sts)
	}
	if text, err := download(t, "s3://open/file"); err != nil || text != "public" {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestSTSEndpoint(t *testing.T) {
	for _, c := range []struct{ s3, region, variable, want string }{
		{"s3.amazonaws.com", "", "", "https://sts.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", "", "https://sts.eu-west-1.amazonaws.com"},
		{"s3.cn-north-1.amazonaws.com.cn", "cn-north-1", "", "https://sts.cn-north-1.amazonaws.com.cn"},
		{"bucket.vpce-1a2b-3c4d.s3.eu-west-1.vpce.amazonaws.com", "eu-west-1", "", "https://sts.eu-west-1.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", "https://sts.test", "https://sts.test"},
		{"minio.test", "eu-west-1", "https://sts.test", "https://sts.test"},
		{"minio.test", "eu-west-1", "", ""},
	} {
		t.Setenv("AWS_ENDPOINT_URL_STS", c.variable)
		if got := stsEndpoint(&url.URL{Scheme: "https", Host: c.s3}, c.region); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
