package remote

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// awsSettings returns the endpoint and region of S3 with the precedence of the AWS CLI: the
// environment, then the profile. The region is empty if neither has one.
func awsSettings() (endpoint *url.URL, region string, err error) {
	address, region, err := awsProfile(cmp.Or(os.Getenv("AWS_PROFILE"), "default"))
	if err != nil {
		return nil, "", err
	}
	address = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), address, "https://s3.amazonaws.com")
	endpoint, err = url.Parse(address)
	if err != nil || endpoint.Host == "" || strings.Trim(endpoint.Path, "/") != "" {
		return nil, "", fmt.Errorf("the S3 endpoint %q is not supported: set AWS_ENDPOINT_URL or the profile's endpoint_url to a URL without a path, such as https://s3.example.com",
			pathscope.RedactURL(address))
	}
	return endpoint, cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), region), nil
}

// awsProfile returns the endpoint and region of a profile. Either may be empty.
func awsProfile(name string) (endpoint, region string, err error) {
	config, configErr := awsFile("AWS_CONFIG_FILE", "config")
	keys, keysErr := awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err := errors.Join(configErr, keysErr); err != nil {
		return "", "", err
	}
	get := func(key string) string {
		return cmp.Or(keys.Section(name).KeysHash()[key], config.Section("profile " + name).KeysHash()[key], config.Section(name).KeysHash()[key])
	}
	endpoint = get("endpoint_url")
	for _, line := range config.Section("services " + get("services")).Key("s3").NestedValues() {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "endpoint_url" {
			endpoint = strings.TrimSpace(value)
		}
	}
	return endpoint, get("region"), nil
}

// awsFile parses the AWS configuration file whose path is in the given environment variable, or by default ~/.aws/NAME.
// A missing file is treated as empty.
func awsFile(variable, name string) (*ini.File, error) {
	path := os.Getenv(variable)
	if home, err := os.UserHomeDir(); err == nil && path == "" {
		path = filepath.Join(home, ".aws", name)
	}
	text, _ := os.ReadFile(path) // Ignore the error: a service account may not even be able to read its home directory.
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true, SkipUnrecognizableLines: true}, text)
	if err != nil { // Leave out the parser's message, because it may quote a secret key.
		return nil, fmt.Errorf("%s is not a valid INI file: correct it, or set %s to another file", path, variable)
	}
	return file, nil
}
