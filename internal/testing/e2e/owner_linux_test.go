package e2e

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Whoever cannot read the key of a training gets nothing from its ports, and its workers still share memory.
func TestTrainAdmitsOnlyItsOwner(t *testing.T) {
	d := newDesk(t)
	train := d.train("--workers", "2", "--set", "workers.min=2", "--set", "epochs=100000").saving()
	for role, attempt := range map[string][]string{"coordinator": {"cancel", "rows-1", "-c"}, "worker": {"health"}} {
		process := fmt.Sprint("/proc/", train.pids(role)[0])
		address := regexp.MustCompile("--listen\x00([^\x00]+)").FindStringSubmatch(readFile(t, process+"/cmdline"))[1]
		stranger := d.start(append(attempt, address)...)
		if err := stranger.Wait(); err == nil || !strings.Contains(readFile(t, stranger.log), address) {
			t.Errorf("%v without the key: %v\n%s", stranger.Args, err, readFile(t, stranger.log))
		}
		if role == "worker" && !strings.Contains(readFile(t, process+"/maps"), "memfd:lockstep-ring") {
			t.Error("the workers share no memory")
		}
	}
	ui := regexp.MustCompile(`live curves: http://([\d.:]+)`).FindStringSubmatch(readFile(t, train.log))[1]
	visitors := map[int]int{os.Geteuid(): http.StatusOK}
	if os.Geteuid() == 0 {
		visitors[65534] = http.StatusForbidden
	}
	for uid, want := range visitors {
		if got := statusFor(t, uid, ui); got != want {
			t.Errorf("the web UI answers user %d with %d, want %d", uid, got, want)
		}
	}
	train.signal(syscall.SIGINT).ends(130)
}

func TestUpAdmitsOnlyItsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	h := newHomes(t, 0)
	for flag, stranger := range map[string]int{"--threads=1": http.StatusForbidden, "--private=false": http.StatusOK} {
		output := h.serve(fmt.Sprint("up", stranger), "Ctrl-C", "up", "--port", "0", "--workers", "1", flag)
		ui := regexp.MustCompile(`http://(\S+)`).FindStringSubmatch(output)[1]
		for uid, want := range map[int]int{0: http.StatusOK, 65534: stranger} {
			if got := statusFor(t, uid, ui); got != want {
				t.Errorf("with %s, the web UI answers user %d with %d, want %d", flag, uid, got, want)
			}
		}
	}
}

// statusFor asks a web UI for its runs, through a socket of the user uid.
func statusFor(t *testing.T, uid int, address string) int {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	noError(t, unix.Setfsuid(uid))
	conn, err := net.Dial("tcp", address)
	noError(t, unix.Setfsuid(os.Geteuid()))
	noError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "GET /api/runs HTTP/1.1\r\nHost: %s\r\n\r\n", address)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	noError(t, err)
	defer answer.Body.Close()
	return answer.StatusCode
}
