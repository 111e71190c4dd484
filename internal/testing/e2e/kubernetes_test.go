package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
)

// pods has the fields of a StatefulSet or Deployment that this test reads.
type pods struct {
	Kind string
	Spec struct {
		Replicas int
		Template struct {
			Spec struct {
				Containers []struct {
					Args []string
					Env  []struct{ Name, Value string }
				}
			}
		}
	}
}

// manifest returns the pods that a file of deploy/kubernetes describes.
func manifest(t *testing.T, file, kind string) pods {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", "kubernetes", file))
	if err != nil {
		t.Fatal(err)
	}
	for part := range strings.SplitSeq(string(text), "\n---\n") {
		var p pods
		if err := yaml.Unmarshal([]byte(part), &p); err != nil {
			t.Fatal(err)
		}
		if p.Kind == kind && len(p.Spec.Template.Spec.Containers) == 1 {
			return p
		}
	}
	t.Fatalf("%s has no %s", file, kind)
	return pods{}
}

// start returns the shell command that runs one of the pods at its address.
func (p pods) start(name, ip string) string {
	c := p.Spec.Template.Spec.Containers[0]
	words := []string{"env", "-i"}
	for _, v := range c.Env {
		if v.Value != "" { // others come from the pod
			words = append(words, v.Name+"="+v.Value)
		}
	}
	fill := strings.NewReplacer("$(POD_IP)", ip, "$(POD)", name, "$(NAMESPACE)", "default", "=:", "=["+ip+"]:", "/var/lib/lockstep", "$PWD/"+name)
	return fmt.Sprintf("ip address add %s dev lo\n%s >%s.log 2>&1 &\n", ip, fill.Replace(strings.Join(append(append(words, "$(command -v lockstep)"), c.Args...), " ")), name)
}

// The commands and variables of the Kubernetes manifests make a cluster, where each pod has an address
// and each coordinator a name.
func TestKubernetesPods(t *testing.T) {
	needsE2E(t)
	t.Run("IPv4", func(t *testing.T) { runPods(t, "10.1.0.") })
	t.Run("IPv6", func(t *testing.T) {
		if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
			t.Skip("needs a kernel with IPv6:", err)
		}
		runPods(t, "fd00::")
	})
}

// runPods trains on pods whose addresses begin with prefix, in a network namespace.
func runPods(t *testing.T, prefix string) {
	namespaces := []string{"--user", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"}
	if err := exec.Command("unshare", append(namespaces, "true")...).Run(); err != nil {
		t.Skip("needs Linux with user namespaces:", err)
	}
	job, err := filepath.Abs(filepath.Join("..", "..", "..", "examples", "digits", "job.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	coordinators, workers := manifest(t, "coordinators.yaml", "StatefulSet"), manifest(t, "workers.yaml", "Deployment")
	var hosts, starts strings.Builder
	for i := range coordinators.Spec.Replicas {
		name, ip := fmt.Sprintf("lockstep-%d", i), fmt.Sprint(prefix, i+1)
		fmt.Fprintf(&hosts, "%s %s.lockstep\n", ip, name)
		starts.WriteString(coordinators.start(name, ip))
	}
	for i := range 2 {
		starts.WriteString(workers.start(fmt.Sprintf("worker-%d", i), fmt.Sprint(prefix, i+11)))
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "hosts"), []byte(hosts.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	script := "set -eu\nip link set lo up\nmount --bind hosts /etc/hosts\n" + starts.String() + `
at="-c lockstep-0.lockstep:7400,lockstep-1.lockstep:7400"
lockstep cluster ready --workers 2 $at || { tail -n 3 *.log; exit 1; }
lockstep submit ` + job + ` --set epochs=1 --set workers.min=2 --watch $at
`
	cmd := exec.CommandContext(ctx, "unshare", append(namespaces, "bash", "-c", script)...)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "weights sha256:") {
		t.Errorf("%v\n%s", err, out)
	}
}
