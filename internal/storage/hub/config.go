package hub

import (
	"cmp"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/tempcache"
)

// Config configures a Client. Only CacheDir is required.
type Config struct {
	CacheDir  string // CacheDir is the directory that holds the models--* directories.
	Endpoint  string // Endpoint is the hub's URL. The default is https://huggingface.co.
	Token     string // Token is an optional access token. It is sent only to Endpoint.
	FromLogin bool   // FromLogin is true if Token comes from `hf auth login` rather than from HF_TOKEN.
	Anonymous bool   // Anonymous is true if the user who asks for a model cannot supply a token.
	Offline   bool   // Offline makes the client use only the cache and send no requests.

	// Attempts is the number of consecutive failures without progress after which a download gives up. The default is
	// 5.
	Attempts int
	// Backoff is the pause after the first failure, and doubles with each further one. The default is 500 ms.
	Backoff         time.Duration
	MetadataTimeout time.Duration // MetadataTimeout is the timeout of a HEAD request. The default is 10 s.
	// StallTimeout is how long a download may receive nothing before it is retried. The default is 30 s.
	StallTimeout time.Duration

	Transport http.RoundTripper // Transport defaults to http.DefaultTransport.
	Progress  func(Progress)    // Progress, if not nil, is called frequently during a download, on the downloading goroutine.
	Notice    func(string)      // Notice, if not nil, receives messages for the user, for example about falling back to the cache.
}

// Progress is the state of one download.
type Progress struct {
	Repo, File  string
	Done, Total int64 // Done and Total count bytes. Total is -1 if the hub does not report the size.
}

// ConfigFromEnv reads the environment variables of huggingface_hub through getenv: HF_HOME,
// HF_HUB_CACHE, HF_ENDPOINT, HF_HUB_OFFLINE or else TRANSFORMERS_OFFLINE, HF_HUB_ETAG_TIMEOUT,
// HF_HUB_DOWNLOAD_TIMEOUT and HF_TOKEN. Without HF_TOKEN it reads the file that `hf auth login`
// writes, or HF_TOKEN_PATH.
func ConfigFromEnv(getenv func(string) string) Config {
	user := getenv("HOME")
	if runtime.GOOS == "windows" {
		user = cmp.Or(getenv("USERPROFILE"), user)
	}
	path := func(name string) string {
		if rest, ok := strings.CutPrefix(getenv(name), "~/"); ok {
			return below(user, rest)
		}
		return getenv(name)
	}
	seconds := func(name string) time.Duration {
		d, _ := time.ParseDuration(getenv(name) + "s") // An unset or invalid value gives zero, which selects the default.
		return max(d, 0)
	}
	home := cmp.Or(path("HF_HOME"), below(path("XDG_CACHE_HOME"), "huggingface"), below(user, ".cache/huggingface"))
	token := cmp.Or(getenv("HF_TOKEN"), getenv("HUGGING_FACE_HUB_TOKEN"))
	fromLogin := token == ""
	if fromLogin {
		// Ignore the error: most users have no token file.
		stored, _ := os.ReadFile(cmp.Or(path("HF_TOKEN_PATH"), below(home, "token")))
		token = string(stored)
	}

	cache := cmp.Or(path("HF_HUB_CACHE"), path("HUGGINGFACE_HUB_CACHE"), below(path("HF_HOME"), "hub"))
	if cache == "" {
		cache = orTemporary(below(home, "hub"))
	}
	offline := cmp.Or(getenv("HF_HUB_OFFLINE"), getenv("TRANSFORMERS_OFFLINE"))
	return Config{
		CacheDir:        cache,
		Endpoint:        getenv("HF_ENDPOINT"),
		Token:           strings.TrimSpace(token),
		FromLogin:       fromLogin,
		Offline:         slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(offline)),
		MetadataTimeout: seconds("HF_HUB_ETAG_TIMEOUT"),
		StallTimeout:    seconds("HF_HUB_DOWNLOAD_TIMEOUT"),
	}
}

// AnonymousConfig is the configuration for downloads on behalf of other users, with the given empty folder as the cache.
// It takes the hub's address and the timeouts from the environment. It uses none of this machine's credentials, and not
// its cache either, which may hold private models.
func AnonymousConfig(getenv func(string) string, cache string) Config {
	shared := map[string]string{"HF_HUB_CACHE": cache}
	for _, name := range []string{"HF_ENDPOINT", "HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE", "HF_HUB_ETAG_TIMEOUT", "HF_HUB_DOWNLOAD_TIMEOUT"} {
		shared[name] = getenv(name)
	}
	c := ConfigFromEnv(func(name string) string { return shared[name] })
	c.Anonymous = true

	if endpoint, err := url.Parse(c.Endpoint); err == nil {
		endpoint.User = nil // net/http would log in with a name and password in the URL.
		c.Endpoint = endpoint.String()
	}
	return c
}

// orTemporary returns the given cache directory, or a temporary one if that directory neither exists nor can be
// created. An existing read-only cache is still used, because container images often ship their models in one.
func orTemporary(cache string) string {
	if _, err := os.Stat(cache); err == nil || cache != "" && tempcache.Writable(cache) {
		return cache
	}
	temporary, _ := tempcache.Dir("hub") // On failure the path is empty, and New reports that there is no cache.
	return temporary
}

// below joins dir and name, or returns "" if dir is unset.
func below(dir, name string) string {
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, name)
}

func (c Config) withDefaults() Config {
	c.Endpoint = strings.TrimRight(cmp.Or(c.Endpoint, "https://huggingface.co"), "/")
	c.Attempts = cmp.Or(c.Attempts, 5)
	c.Backoff = cmp.Or(c.Backoff, 500*time.Millisecond)
	c.MetadataTimeout = cmp.Or(c.MetadataTimeout, 10*time.Second)
	c.StallTimeout = cmp.Or(c.StallTimeout, 30*time.Second)
	if c.Progress == nil {
		c.Progress = func(Progress) {}
	}
	if c.Notice == nil {
		c.Notice = func(string) {}
	}
	return c
}
