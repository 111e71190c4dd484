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

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// pods has the fields of a StatefulSet or Deployment that this test reads.
type pods struct {
	Kind string
	Spec struct {
		Replicas int
		Template struct {
			Spec struct {
				Containers []struct {
					Args           []string
					Env            []struct{ Name, Value string }
					ReadinessProbe struct{ Exec struct{ Command []string } } `yaml:"readinessProbe"`
					Resources      struct{ Requests, Limits map[string]string }
				}
				Volumes []struct {
					Name     string
					EmptyDir *struct {
						SizeLimit string `yaml:"sizeLimit"`
					} `yaml:"emptyDir"`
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

// start returns the shell commands that run one of the pods at its address.
func (p pods) start(name, ip string) string {
	return fmt.Sprintf("ip address add %s dev lo\n%s >%s.log 2>&1 &\n", ip, p.exec(name, ip, p.Spec.Template.Spec.Containers[0].Args), name)
}

// probe returns the shell command of a pod's readiness probe. Here pods share loopback, so it calls the pod's address.
func (p pods) probe(name, ip string) string {
	return strings.Replace(p.exec(name, ip, p.Spec.Template.Spec.Containers[0].ReadinessProbe.Exec.Command[1:]), "127.0.0.1", "["+ip+"]", 1)
}

// exec returns the shell command that runs lockstep with the variables and files of a pod.
func (p pods) exec(name, ip string, args []string) string {
	words := []string{"env", "-i"}
	for _, v := range p.Spec.Template.Spec.Containers[0].Env {
		if v.Value != "" { // others come from the pod
			words = append(words, v.Name+"="+v.Value)
		}
	}
	fill := strings.NewReplacer("$(POD_IP)", ip, "$(POD)", name, "$(NAMESPACE)", "default", "=:", "=["+ip+"]:", "/var/lib/lockstep", "$PWD/"+name, "/etc/lockstep", "$PWD")
	return fill.Replace(strings.Join(append(append(words, "$(command -v lockstep)"), args...), " "))
}

// The commands and variables of the Kubernetes manifests make a cluster, where each pod has an address
// and each coordinator a name.
func TestKubernetesPods(t *testing.T) {
	tier.From(t, tier.All)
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
		tier.Missing(t, "needs Linux with user namespaces: %v", err)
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
	probe := workers.probe("worker-0", prefix+"11")
	script := `set -eu
trap 'tail -n 3 *.log' ERR
ip link set lo up
mount --bind hosts /etc/hosts
mkdir workers
lockstep token create --authority authority >workers/token
` + starts.String() + `
until [ -e lockstep-0/identity/cluster.json ]; do sleep 0.1; done
` + coordinators.exec("lockstep-0", prefix+"1", []string{"cluster ready --workers 2 -c lockstep-0.lockstep:7400"}) + `
` + coordinators.exec("lockstep-0", prefix+"1", []string{"token create --user anna -c lockstep-0.lockstep:7400 >anna"}) + `
lockstep join lockstep-1.lockstep:7400 --token anna
lockstep submit ` + job + ` --set epochs=1 --set workers.min=2 --watch
if grep 'files cannot be used' lockstep-?.log; then exit 1; fi
until ` + probe + `; do sleep 0.1; done
kill -KILL %1 %2 %3 # the coordinators: a worker without a leader is alive, but not ready
until ` + probe + ` 2>&1 | grep NOT_SERVING; do sleep 0.1; done
`
	cmd := exec.CommandContext(ctx, "unshare", append(namespaces, "bash", "-c", script)...)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "LOCKSTEP_HOME="+dir)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "weights sha256:") {
		t.Errorf("%v\n%s", err, out)
	}
}
