package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
)

// gib parses a number of GiB, with or without the unit of Kubernetes.
func gib(t *testing.T, what, text string) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimSuffix(text, "Gi"))
	if err != nil {
		t.Fatalf("%s is %q, want a number of GiB", what, text)
	}
	return n
}

// gibibytes returns the value of a variable of the pods.
func (p pods) gibibytes(t *testing.T, name string) int {
	t.Helper()
	for _, v := range p.Spec.Template.Spec.Containers[0].Env {
		if v.Name == name {
			return gib(t, name, v.Value)
		}
	}
	return gib(t, name, "")
}

// checkDisk checks that pods request the room for the caches on one of their volumes, and are not evicted for it.
func (p pods) checkDisk(t *testing.T, volume string, caches, peak int) {
	t.Helper()
	sizes, all := map[string]int{}, 0
	for _, v := range p.Spec.Template.Spec.Volumes {
		if v.EmptyDir != nil {
			sizes[v.Name] = gib(t, "the sizeLimit of "+v.Name, v.EmptyDir.SizeLimit)
			all += sizes[v.Name]
		}
	}
	resources := p.Spec.Template.Spec.Containers[0].Resources
	request, limit := gib(t, "the request", resources.Requests["ephemeral-storage"]), gib(t, "the limit", resources.Limits["ephemeral-storage"])
	if caches > request*4/5 || peak > sizes[volume] || all >= limit || request > limit {
		t.Errorf("%s: caches of %d GiB, at times %d, on volumes of %v, with a request of %d and a limit of %d", p.Kind, caches, peak, sizes, request, limit)
	}
}

func TestPodsRequestTheirDisk(t *testing.T) {
	coordinators, workers := manifest(t, "coordinators.yaml", "StatefulSet"), manifest(t, "workers.yaml", "Deployment")
	coordinators.checkDisk(t, "tmp", 0, coordinators.gibibytes(t, "LOCKSTEP_SENT_DATA"))
	for _, v := range coordinators.Spec.Template.Spec.Containers[0].Env {
		if v.Name == "LOCKSTEP_DATA_CACHE" {
			t.Error("a coordinator's data cache must stay on its own volume, since it can fill the disk of a small node")
		}
	}

	caches := workers.gibibytes(t, "LOCKSTEP_CACHE_SIZE")
	model := gib(t, "the memory", workers.Spec.Template.Spec.Containers[0].Resources.Limits["memory"]) // no larger one can be trained
	workers.checkDisk(t, "data", caches, caches+3*model)                                               // two checkpoints and the result, beside full caches
	if weights := workers.gibibytes(t, "LOCKSTEP_SENT_DATA"); weights <= model {
		t.Errorf("%d GiB for pretrained weights", weights)
	}
	if parts := workers.gibibytes(t, "LOCKSTEP_SENT_DATA") + workers.gibibytes(t, "LOCKSTEP_SHARD_CACHE"); parts > caches {
		t.Errorf("uploads and shards may take %d GiB of %d", parts, caches)
	}
}

func TestPodsFitOnSmallDisks(t *testing.T) {
	const allocatable = 17 // GiB on a default node of EKS
	request := func(p pods) int {
		return gib(t, "the request", p.Spec.Template.Spec.Containers[0].Resources.Requests["ephemeral-storage"])
	}
	coordinators, workers := manifest(t, "coordinators.yaml", "StatefulSet"), manifest(t, "workers.yaml", "Deployment")
	if sum := coordinators.Spec.Replicas*request(coordinators) + request(workers); sum > allocatable {
		t.Errorf("the coordinators and one worker request %d GiB of disk", sum)
	}
}

// Compose builds every service that has the key build, even if their image is the same.
func TestComposeServices(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Image, Restart string
			Build          any
			DependsOn      []string `yaml:"depends_on"`
			Healthcheck    struct{ Interval string }
			Logging        struct{ Options map[string]string }
		}
	}
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docker-compose.yml"))
	if err == nil {
		err = yaml.UnmarshalWithOptions(text, &file, yaml.AllowDuplicateMapKey())
	}
	if err != nil || len(file.Services) != 7 {
		t.Fatalf("%d services: %v", len(file.Services), err)
	}
	for name, s := range file.Services {
		if builds := name == "c1"; builds != (s.Build != nil) || builds == slices.Contains(s.DependsOn, "c1") || s.Image != file.Services["c1"].Image {
			t.Errorf("%s: %+v: only c1 must build the image, before the others need it", name, s)
		}
		if s.Restart != "unless-stopped" || s.Logging.Options["max-size"] == "" || s.Logging.Options["max-file"] == "" {
			t.Errorf("%s: %+v: it must return after a reboot, and rotate its log", name, s)
		}
		if interval, _ := time.ParseDuration(s.Healthcheck.Interval); interval < 30*time.Second {
			t.Errorf("%s: a health check every %q keeps an idle machine busy", name, s.Healthcheck.Interval)
		}
	}
}
