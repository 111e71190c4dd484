package hub

import (
	"cmp"
	"net/http"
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
	CacheDir  string // the folder that holds the models--* folders
	Endpoint  string // the URL of the hub; default https://huggingface.co
	Token     string // an access token; it is sent to Endpoint only
	FromLogin bool   // Token comes from `hf auth login`, not from HF_TOKEN
	Offline   bool   // use the cache and make no request

	Attempts        int           // consecutive failures without progress that end a download; default 5
	Backoff         time.Duration // the wait after the first failure, doubled after each further one; default 500 ms
	MetadataTimeout time.Duration // the deadline of a HEAD request; default 10 s
	StallTimeout    time.Duration // how long a download may receive nothing before it is retried; default 30 s

	Transport http.RoundTripper // default http.DefaultTransport
	Progress  func(Progress)    // optional; called often during a download, by the goroutine that fetches
	Notice    func(string)      // optional; receives sentences for the user, such as a fallback to the cache
}

// Progress is the state of one download.
type Progress struct {
	Repo, File  string
	Done, Total int64 // bytes; Total is -1 if the hub does not give it
}

// ConfigFromEnv reads the environment variables of huggingface_hub through getenv: HF_HOME,
// HF_HUB_CACHE, HF_ENDPOINT, HF_HUB_OFFLINE, HF_HUB_ETAG_TIMEOUT, HF_HUB_DOWNLOAD_TIMEOUT and
// HF_TOKEN. Without HF_TOKEN it reads the file that `hf auth login` writes, or HF_TOKEN_PATH.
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
		d, _ := time.ParseDuration(getenv(name) + "s") // zero selects the default
		return max(d, 0)
	}
	home := cmp.Or(path("HF_HOME"), below(path("XDG_CACHE_HOME"), "huggingface"), below(user, ".cache/huggingface"))
	token := cmp.Or(getenv("HF_TOKEN"), getenv("HUGGING_FACE_HUB_TOKEN"))
	fromLogin := token == ""
	if fromLogin {
		stored, _ := os.ReadFile(cmp.Or(path("HF_TOKEN_PATH"), below(home, "token"))) // most users have none
		token = string(stored)
	}

	cache := cmp.Or(path("HF_HUB_CACHE"), path("HUGGINGFACE_HUB_CACHE"), below(path("HF_HOME"), "hub"))
	if cache == "" {
		cache = orTemporary(below(home, "hub"))
	}
	return Config{
		CacheDir:        cache,
		Endpoint:        getenv("HF_ENDPOINT"),
		Token:           strings.TrimSpace(token),
		FromLogin:       fromLogin,
		Offline:         slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(getenv("HF_HUB_OFFLINE"))),
		MetadataTimeout: seconds("HF_HUB_ETAG_TIMEOUT"),
		StallTimeout:    seconds("HF_HUB_DOWNLOAD_TIMEOUT"),
	}
}

// orTemporary returns the default cache, or a temporary one if the default does not exist and cannot be created.
// A read-only cache stays in use, because container images bring their models in one.
func orTemporary(cache string) string {
	if _, err := os.Stat(cache); err == nil || cache != "" && tempcache.Writable(cache) {
		return cache
	}
	temporary, _ := tempcache.Dir("hub") // New reports that there is no cache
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
