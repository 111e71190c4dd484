package runner

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"time"
)

// getentTimeout limits how long to wait for an unresponsive directory service, such as LDAP.
const getentTimeout = 5 * time.Second

// account returns the login name of the current user. The cluster uses it to tell users apart when their certificates
// do not. The host name is not included, because a restarted container gets a new one.
//
// The name must be stable, or a repeated command would not find its earlier job. In a static binary, os/user reads only
// /etc/passwd and falls back to $USER for LDAP users, but cron and batch systems may leave that variable unset. So
// account first asks getent, which supports all user databases.
func account() string {
	if name := getentName(os.Getuid()); name != "" {
		return name
	}
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return fmt.Sprint("uid ", os.Getuid())
}

// getentName looks up the login name for a user id with getent. It returns "" if there is no such user, or if getent is
// not installed.
func getentName(uid int) string {
	if uid < 0 { // Windows has no user ids. Do not run getent there, because any user could create \usr\bin\getent.exe.
		return ""
	}

	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()

	program, err := exec.LookPath("getent")
	if err != nil {
		// PATH may be unset, or may point into the working directory, whose programs are not trusted. Use the standard
		// location instead.
		program = "/usr/bin/getent"
	}
	entry, err := exec.CommandContext(ctx, program, "passwd", strconv.Itoa(uid)).Output()
	if err != nil {
		return ""
	}
	name, _, _ := strings.Cut(string(entry), ":")
	return name
}
