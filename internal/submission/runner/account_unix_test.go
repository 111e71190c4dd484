//go:build unix

package runner

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"testing"
)

// fakeGetent makes a shell script the only program in PATH.
func fakeGetent(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
}

func TestAccountOfAUserFromLDAP(t *testing.T) {
	fakeGetent(t, fmt.Sprintf(`[ "$*" = "passwd %d" ] && echo "anna:*:$2:100:Anna:/home/anna:/bin/sh"`, os.Getuid()))
	for _, variable := range []string{"anna", "", "somebody-else"} { // a login, cron, and su
		t.Setenv("USER", variable)
		if got := account(); got != "anna" {
			t.Errorf("with USER=%s the account is %q", variable, got)
		}
	}
}

func TestAccountThatGetentDoesNotKnow(t *testing.T) {
	fakeGetent(t, "exit 2")
	want := fmt.Sprint("uid ", os.Getuid())
	if u, err := user.Current(); err == nil {
		want = u.Username
	}
	if got := account(); got != want {
		t.Errorf("the account is %q, want %q", got, want)
	}
}

func TestUntrustedGetentIsNotRun(t *testing.T) {
	fakeGetent(t, "echo planted:")
	if got := getentName(-1); got != "" {
		t.Errorf("without a user id, as on Windows, the name is %q", got)
	}

	dir := os.Getenv("PATH")
	t.Chdir(filepath.Dir(dir))
	t.Setenv("PATH", filepath.Base(dir))
	if account() == "planted" {
		t.Error("a getent below the working directory was run")
	}
}
