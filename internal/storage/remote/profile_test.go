package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// setProfiles replaces the user's AWS settings by a configuration file.
func setProfiles(t *testing.T, config string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file+".absent")
	for _, name := range []string{"AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
		t.Setenv(name, "")
	}
}

func TestAWSSettings(t *testing.T) {
	setProfiles(t, `[default]
endpoint_url = https://default.test
region = r1
[profile plain]
region = r2
[profile lab]
endpoint_url = https://all.test
services = own
[services own]
s3 =
  endpoint_url = https://s3.test
sqs =
  endpoint_url = https://sqs.test
`)
	for _, c := range []struct{ profile, env, endpoint, region string }{
		{"", "", "https://default.test", "r1"},
		{"plain", "", "https://s3.amazonaws.com", "r2"},
		{"lab", "", "https://s3.test", ""},
		{"lab", "http://env.test/", "http://env.test/", ""},
	} {
		t.Setenv("AWS_PROFILE", c.profile)
		t.Setenv("AWS_ENDPOINT_URL", c.env)
		if endpoint, region, err := awsSettings(); err != nil || endpoint.String() != c.endpoint || region != c.region {
			t.Errorf("%+v: %v, %q, %v", c, endpoint, region, err)
		}
	}
	t.Setenv("AWS_ENDPOINT_URL", "https://env.test/storage/v1/s3")
	if _, _, err := awsSettings(); err == nil || !strings.Contains(err.Error(), "without a path") {
		t.Errorf("an endpoint with a path: %v", err)
	}
}
