package launch

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// remoteScript is the shell script that installs this program in a host's cache, if necessary, and starts it as an
// agent. Its format argument is the program's digest.
//
// The script prints a greeting with the host's platform, followed by "cached" if the host has the program, and otherwise
// by the inode number of the cache. Hosts that share a home report the same number. The script then reads an action:
//
//	look        greet again
//	copy SIZE   receive the compressed program, print the number of unpacked bytes every second, and greet again
//	cached      start the program in the cache
//	installed   start the program in the PATH
//
// A copy is unpacked in a folder of its own, and that folder is then renamed. A rename cannot replace a folder that has
// files, so it never replaces a program that another host is running, which would crash that host's worker on NFS.
// Listing the cache makes an NFS client forget that the program was missing. A copy also removes the programs that
// nobody has used for a month (see keepCached).
//
// The user's login shell parses the script first, and may be csh or fish. The script must therefore be a single line
// without single quotes, backslashes or exclamation marks.
const remoteScript = `dir=${XDG_CACHE_HOME:-$HOME/.cache}/lockstep/programs; name=%s; program=$dir/$name/lockstep; ` +
	`while mkdir -p "$dir" 2>/dev/null; ls "$dir" >/dev/null 2>&1; echo; ` +
	`echo ` + scriptGreeting + ` $(uname -s -m) $(test -x "$program" && echo cached || ls -di "$dir" 2>/dev/null || echo 0); ` +
	`read action size; do case $action in ` +
	`look) ;; ` +
	`copy) find "$dir" -mindepth 1 -mtime +30 -delete 2>/dev/null; ` +
	`partial=$(mktemp -d "$dir/partial.XXXXXX") && mkdir "$partial/$name" || exit; new=$partial/$name/lockstep; ` +
	`while sleep 1; test -d "$partial"; do echo ` + scriptGreeting + ` $(wc -c 2>/dev/null <"$new"); done & ` +
	`head -c $size | gzip -dc >"$new" && chmod 700 "$new" && mv "$partial/$name" "$dir" 2>/dev/null; ` +
	`rm -rf "$partial"; test -x "$program" || exit;; ` +
	`cached) touch -c "$program" 2>/dev/null; wait; exec "$program" run --` + AgentFlag + `;; ` +
	`installed) exec lockstep run --` + AgentFlag + `;; ` +
	`*) exit 1;; esac; done`

// keepCached touches a program in the cache once a day until ctx ends. Otherwise remoteScript would remove it during a
// training that lasts longer than a month. A program that the user has installed is left alone.
func keepCached(ctx context.Context, program string) {
	if filepath.Base(filepath.Dir(filepath.Dir(program))) != "programs" {
		return
	}
	for ctxtime.Sleep(ctx, 24*time.Hour) == nil {
		_ = os.Chtimes(program, time.Time{}, time.Now()) // Ignore the error, because one success in a month is enough.
	}
}

// maxCopies is the number of hosts that receive the program at the same time. More copies would not make a slow uplink
// faster, but would delay the keep-alive messages of ssh until it drops the connections.
const maxCopies = 4

// errCopyInterrupted means that a host has stopped receiving the program. Another connection may succeed.
var errCopyInterrupted = errors.New("copying the lockstep executable to the host was interrupted")

// remoteShell is the connection to a running remoteScript.
type remoteShell struct {
	in   io.Writer
	out  *bufio.Reader
	kill func() // kill cuts the connection.
}

// hasProgram reports whether the words of the script's greeting say that the host has the program in its cache.
func hasProgram(facts []string) bool { return len(facts) > 2 && facts[2] == "cached" }

// installer copies this program to the hosts that lack it.
type installer struct {
	script     string // script is remoteScript, filled in with the program's digest.
	size       int64
	compressed func() ([]byte, error)
	copies     *semaphore.Weighted
	advanced   func() // advanced is called whenever a host has received more of the program than ever before.

	mu sync.Mutex // guards the fields below
	// homes has a lock for each inode number that a host has reported for its cache.
	homes map[string]*sync.Mutex
	// received is the number of bytes that each rank has unpacked. It has an entry for every rank that needs a copy.
	received map[int]int64
	progress interface {
		Update(done, all int64)
		End()
	}
}

// newInstaller returns an installer for the program at path, which shows its progress on out.
func newInstaller(path string, out io.Writer, advanced func()) (*installer, error) {
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return &installer{
		script:     fmt.Sprintf(remoteScript, fmt.Sprintf("%.12x", sha256.Sum256(program))),
		size:       int64(len(program)),
		compressed: sync.OnceValues(func() ([]byte, error) { return compress(program) }),
		copies:     semaphore.NewWeighted(maxCopies),
		advanced:   advanced,
		homes:      map[string]*sync.Mutex{},
		received:   map[int]int64{},
		progress:   display.NewTransfer(out, "lockstep: copying this program to the hosts"),
	}, nil
}

func compress(data []byte) ([]byte, error) {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := w.Write(data)
	err = errors.Join(err, w.Close())
	return compressed.Bytes(), err
}

// install puts the program into the cache of the host with the given rank, which has reported the given inode number.
//
// Hosts with the same number take turns, and each looks again when its turn comes. If they share a home, only the first
// needs a copy. If the numbers are equal by coincidence, each still gets its own.
func (i *installer) install(ctx context.Context, rank int, inode string, script remoteShell) error {
	home := i.lockOf(inode)
	home.Lock()
	defer home.Unlock()

	_, _ = fmt.Fprintln(script.in, "look") // Ignore the error, because a broken connection also fails the greeting.
	facts, err := awaitGreeting(script.out, scriptGreeting, script.kill)
	if err != nil {
		return errCopyInterrupted
	}
	if hasProgram(facts) {
		return nil
	}

	i.record(rank, 0)
	if err := i.copies.Acquire(ctx, 1); err != nil {
		return err
	}
	defer i.copies.Release(1)
	return i.send(rank, script)
}

func (i *installer) lockOf(inode string) *sync.Mutex {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.homes[inode] == nil {
		i.homes[inode] = new(sync.Mutex)
	}
	return i.homes[inode]
}

// send copies the program to a host. It gives up only if the host has received nothing for greetingTimeout.
//
// The host reports the progress. Our own writes would be a poor measure, because ssh buffers megabytes, which take
// minutes to cross a slow link.
func (i *installer) send(rank int, script remoteShell) error {
	program, err := i.compressed()
	if err != nil {
		return err
	}
	stalled := time.AfterFunc(greetingTimeout, script.kill)
	defer stalled.Stop()

	// Ignore the errors of these writes, because a broken connection also fails the next greeting.
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		_, _ = fmt.Fprintln(script.in, "copy", len(program))
		_, _ = script.in.Write(program)
	})

	for unpacked := int64(0); ; {
		words, err := awaitGreeting(script.out, scriptGreeting, script.kill)
		switch {
		case err != nil:
			return errCopyInterrupted
		case hasProgram(words):
			i.record(rank, i.size)
			return nil
		case len(words) == 1:
			// The last byte counts only when the host confirms that the program is in place.
			if size, _ := strconv.ParseInt(words[0], 10, 64); size > unpacked && size < i.size {
				unpacked = size
				stalled.Reset(greetingTimeout)
				i.record(rank, size)
			}
		}
	}
}

// record notes how many bytes a rank has unpacked, and shows the total of all ranks. It ignores bytes that an earlier
// connection has already delivered, so that a host that keeps losing its connection cannot delay the launch forever.
func (i *installer) record(rank int, size int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if before, known := i.received[rank]; known && size <= before {
		return
	}
	i.received[rank] = size
	i.advanced()

	var done int64
	for _, received := range i.received {
		done += received
	}
	all := i.size * int64(len(i.received))
	i.progress.Update(done, all)
	if done == all {
		i.progress.End()
	}
}
