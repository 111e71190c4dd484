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

// getentTimeout bounds the wait for a directory service, such as LDAP, that does not answer.
const getentTimeout = 5 * time.Second

// account returns the login name of this process's user. It tells users apart where certificates do not. The host is
// left out, because a container returns under another name.
//
// In a static program, os/user reads only /etc/passwd, and takes $USER for a user who comes from LDAP. Cron and batch
// systems may leave that variable unset, and a call that is repeated from there would not find its job.
// So getent, which knows all sources of users, is asked first.
func account() string {
	if name := getentName(os.Getuid()); name != "" {
		return name
	}
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return fmt.Sprint("uid ", os.Getuid())
}

// getentName returns the name that getent has for a user id. It returns "" if there is none, or no such program.
func getentName(uid int) string {
	if uid < 0 { // Windows has no user ids, and any of its users could create \usr\bin\getent.exe
		return ""
	}

	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()

	program, err := exec.LookPath("getent")
	if err != nil { // PATH may be unset too, or lead into the working directory, whose programs are not trusted
		program = "/usr/bin/getent"
	}
	entry, err := exec.CommandContext(ctx, program, "passwd", strconv.Itoa(uid)).Output()
	if err != nil {
		return ""
	}
	name, _, _ := strings.Cut(string(entry), ":")
	return name
}
