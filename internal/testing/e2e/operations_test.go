package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// prompt matches the machine on which a command of the documentation is typed.
var prompt = regexp.MustCompile(`^([a-z0-9.]+)\$ +(.*)$`)

// typedIn returns the commands of a section of a page of the manual as lines of a script: "on
// MACHINE COMMAND", where laptop is this shell.
func typedIn(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("docs/%s has no section %q", page, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	var script strings.Builder
	inside := false
	for line := range strings.Lines(section) {
		switch m := prompt.FindStringSubmatch(strings.TrimSuffix(line, "\n")); {
		case strings.HasPrefix(line, "```"):
			inside = line == "```console\n"
		case !inside:
		case m == nil && !strings.HasPrefix(line, " "): // is the output of the command above
		case m == nil: // continues the command above
			script.WriteString(line)
		case m[1] == "laptop":
			script.WriteString(m[2] + "\n")
		default:
			script.WriteString("on " + m[1] + " " + m[2] + "\n")
		}
	}
	if script.Len() == 0 {
		t.Fatalf("section %q has no commands", heading)
	}
	return script.String()
}

// backupCommands returns the commands of the guide to backups. Those for the new coordinator call c9.
func backupCommands(t *testing.T) (script string) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "clusters", "backups.md"))
	noError(t, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		if m := prompt.FindStringSubmatch(line); m != nil && strings.HasPrefix(m[2], "lockstep cluster ") {
			script += m[2] + map[string]string{"first": " -c 10.0.0.9:7400"}[m[1]] + "\n"
		}
	}
	return script
}

// The manual's commands for operators work as they are written: on machines with these addresses,
// in a network of their own, while a job runs. Only ssh and scp are stand-ins: ssh
// restarts a machine's process, as installing the package does.
func TestOperationsAsDocumented(t *testing.T) {
	tier.From(t, tier.CI)
	if err := exec.Command("unshare", "--user", "--map-root-user", "--net", "true").Run(); err != nil {
		tier.Missing(t, "needs Linux with user namespaces: %v", err)
	}
	dir := t.TempDir()
	digits, err := filepath.Abs(filepath.Join("..", "..", "..", "examples", "digits"))
	if err != nil {
		t.Fatal(err)
	}
	script := strings.NewReplacer(
		"@replace@", typedIn(t, "reference/clusters.md", "Replacing a coordinator"), "@backup@", backupCommands(t),
		"@certificates@", typedIn(t, "reference/clusters.md", "Certificates by hand"),
		"@upgrade@", typedIn(t, "clusters/upgrading.md", "A cluster"),
	).Replace(operations)
	file := filepath.Join(dir, "operations.sh")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--user", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "bash", file)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+bin+":"+os.Getenv("PATH"), "DIGITS="+digits)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"c2 is no longer a coordinator", "the cluster has 1 job of", "from a backup: 1 job", "the job goes on"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}

// operations is the script around the commands. Each machine is a folder with its certificate.
const operations = `
set -euo pipefail
trap 'code=$?; [ $code = 0 ] || tail -n 5 "$home"/*/log; exit $code' EXIT
ip link set lo up
for a in 10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.9 10.0.1.1 10.0.1.2; do ip address add $a/32 dev lo; done
home=$PWD
lockstep certs c1=10.0.0.1 c2=10.0.0.2 c3=10.0.0.3 c4=10.0.0.4 c9=10.0.0.9 w1=10.0.1.1 w2=10.0.1.2 >/dev/null
lockstep certs --role admin me >/dev/null

# on MACHINE COMMAND… starts a process there.
on() {
	local machine=$1
	shift
	mkdir -p "$home/$machine"
	cp "$home"/certs/*.pem "$home/$machine"
	printf '%q ' "$@" >"$home/$machine/command"
	start "$machine"
}
start() {
	(cd "$home/$1" && eval "exec env -i PATH='$PATH' HOME='$home/$1' $(cat command)" >>log 2>&1) &
	echo $! >"$home/$1/pid"
}
ssh() {
	kill "$(cat "$home/$1/pid")"
	wait "$(cat "$home/$1/pid")" || true
	start "$1"
}
tls() { echo "--tls-ca ca.pem --tls-cert $1.pem --tls-key $1-key.pem"; }
peers=c1=10.0.0.1:7400,c2=10.0.0.2:7400,c3=10.0.0.3:7400
for i in 1 2 3; do on 10.0.0.$i coordinator --id c$i --listen 10.0.0.$i:7400 --peers $peers --data-dir data $(tls c$i); done
for i in 1 2; do on 10.0.1.$i worker --id w$i --listen 10.0.1.$i:7500 --coordinators 10.0.0.1:7400,10.0.0.3:7400 --data-dir data --threads 1 $(tls w$i); done
on 10.0.0.9 coordinator --id c9 --listen 10.0.0.9:7400 --data-dir data $(tls c9)

scp() { cp "$1" "$2" "$home/${3%:}"; }
mkdir laptop && cd laptop && cp ../certs/*.pem . && cp -r ../certs .
me="-c 10.0.0.1:7400 $(tls me)"
lockstep cluster ready --workers 2 $me
id=$(lockstep submit "$DIGITS/job.yaml" --set epochs=1000 $me)
@replace@
@backup@
@certificates@
@upgrade@
lockstep jobs "$id"
done=$(lockstep jobs "$id" | sed -n 's/^progress  *epoch \([0-9]*\) .*/\1/p')
grep -m 1 "^epoch *$((done + 1))/" < <(lockstep watch "$id") && echo the job goes on
`
