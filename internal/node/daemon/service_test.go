package daemon

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// A coordinator refuses workers of another edition, which then end. systemd gives up on a service
// that ends five times in ten seconds, unless its unit says otherwise, so workers that were upgraded
// before the coordinators would stay away.
func TestServicesStartForEver(t *testing.T) {
	units, err := filepath.Glob(filepath.Join("..", "..", "..", "deploy", "debian", "*.service"))
	if err != nil || len(units) != 2 {
		t.Fatal(units, err)
	}
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		section, _, _ := strings.Cut(string(text), "[Service]")
		if !strings.Contains(section, "\nStartLimitIntervalSec=0\n") || !strings.Contains(string(text), "\nRestart=always\n") {
			t.Errorf("systemd gives up on %s", filepath.Base(unit))
		}
	}
}

// setting returns the number that follows a pattern in a file of the repository.
func setting(t *testing.T, file, pattern string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", file))
	match := regexp.MustCompile(pattern + `(\d+)`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s does not set %s: %v", file, pattern, err)
	}
	n, _ := strconv.Atoi(string(match[1])) // digits
	return n
}

func TestWorkersHaveTimeToHandOver(t *testing.T) {
	for file, pattern := range map[string]string{
		"docker-compose.yml":                    `(?s)x-worker:.*?stop_grace_period: `,
		"deploy/debian/lockstep-worker.service": `TimeoutStopSec=`,
		"deploy/kubernetes/workers.yaml":        `terminationGracePeriodSeconds: `,
	} {
		if seconds := setting(t, file, pattern); seconds < 120 {
			t.Errorf("%s kills a stopping worker after %d s, want 120", file, seconds)
		}
	}
}

func TestEvictionStartsBeforeVolumesAreFull(t *testing.T) {
	for _, file := range []string{"deploy/kubernetes/coordinators.yaml", "deploy/kubernetes/workers.yaml"} {
		if limit, volume := setting(t, file, `SENT_DATA, value: "`), setting(t, file, `(?:storage|sizeLimit): `); limit > volume*4/5 {
			t.Errorf("%s: a blob store of %d GiB on a volume of %d GiB", file, limit, volume)
		}
	}
	const file = "deploy/kubernetes/workers.yaml" // the free space of an emptyDir is that of the node
	if limit := setting(t, file, `SENT_DATA, value: "`) + setting(t, file, `SHARD_CACHE, value: "`); limit > setting(t, file, `sizeLimit: `)*4/5 {
		t.Errorf("%s: uploads and shards may take %d GiB", file, limit)
	}
}
