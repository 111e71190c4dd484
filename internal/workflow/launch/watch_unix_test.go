//go:build unix

package launch

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAdviceSurvivesTheShell(t *testing.T) {
	for _, dir := range []string{"/home/anna/plain", "/home/anna/my sweep", "/data/lr=$RATE", "/data/anna's \"best\"", "/data/no\u00a0break"} {
		a := access{dir: dir, address: "10.0.0.5:20001"}
		command := strings.Split(a.advice(), "`")[1]

		got, err := exec.Command("sh", "-c", `lockstep() { printf %s "$3"; }; `+command).Output()
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if string(got) != a.configFile() {
			t.Errorf("%s reads %q, want %q", command, got, a.configFile())
		}
	}
}
