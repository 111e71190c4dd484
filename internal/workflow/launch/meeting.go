package launch

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

const (
	// dialTimeout limits one attempt to connect to the first rank. A launch that was killed may have left an invitation
	// file with the address of a machine that never answers.
	dialTimeout = 5 * time.Second
	// The pause between two attempts grows from minDialPause to maxDialPause.
	minDialPause = 20 * time.Millisecond
	maxDialPause = time.Second
)

// errNoInvitation means that the first rank has not written its invitation file yet, or has removed it at the end of the
// launch.
var errNoInvitation = errors.New("rank 0 has not written its address")

// invitation is the content of a file that tells the other ranks where to find the first rank. The first rank writes it
// to the shared folder.
type invitation struct {
	Address string
	Secret  string
}

// launchID returns an id that is the same for all ranks of a launch, and differs between launches that run at the same
// time. It keeps a rank from joining the wrong launch.
func (c Config) launchID() string { return digestOf(c.Command, c.Task.Launch) }

func (c Config) invitationPath() string {
	return filepath.Join(c.Dir, fmt.Sprintf("%s%s-%d.invitation", filePrefix, c.launchID(), os.Getuid()))
}

// invitationCopy is the file in a state folder that holds a copy of the launch's invitation.
const invitationCopy = "invitation"

// removeInvitation removes from dir the invitation of the launch that has left the given state folder.
//
// A first rank that is killed leaves its invitation behind, and the next launch usually has another file name. The
// state folder therefore keeps a copy, by whose content the stale file can be told from those of running launches.
func removeInvitation(dir, state string) {
	previous, err := os.ReadFile(filepath.Join(state, invitationCopy))
	if err != nil || len(previous) == 0 {
		return
	}
	entries, _ := os.ReadDir(dir) // Ignore the error: a stale invitation does no harm.
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), filePrefix) {
			continue
		}

		// Never open another user's file, which could be huge or could block the read.
		info, err := entry.Info()
		if err != nil || info.Size() != int64(len(previous)) || checkOwner(dir, info) != nil {
			continue
		}
		other := filepath.Join(dir, entry.Name())
		if text, _ := os.ReadFile(other); bytes.Equal(text, previous) {
			_ = os.Remove(other) // Ignore the error: nothing accepts that file's secret any more.
		}
	}
}

// publish writes the invitation file, which holds the launch's secret, so that only this user can read it.
func (i invitation) publish(path string) error {
	// Some file systems, such as CIFS, ignore permissions. Check that with an empty file before writing the secret.
	if err := atomicfile.WritePrivate(path, nil); err != nil {
		return err
	}
	if info, err := os.Stat(path); err == nil && othersCanRead(info) {
		return fmt.Errorf("other users can read every file in %s, so lockstep cannot store the cluster's secret there\n"+
			"  if it is an SMB share, such as Azure Files, give it the mount options uid=%d,file_mode=0600,dir_mode=0700\n"+
			"  otherwise name another shared folder with --state-dir, or use --address and %s", filepath.Dir(path), os.Getuid(), SecretVariable)
	}

	text, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.WritePrivate(path, text)
}

// finder locates the first rank of `lockstep run`, and connects another rank to it.
type finder struct {
	config  Config
	scratch string // scratch is the folder in which the member's certificates are stored.

	secret   string // secret is the secret from which the certificates in the security field were derived.
	security secure.Config
	found    bool // found is true if an earlier call of find has succeeded.
}

// dialFunc makes one attempt to connect to the first rank. It is finder.dial except in tests.
type dialFunc func(context.Context) (conn net.Conn, host string, err error)

// find connects to the first rank, and returns the connection and that rank's host. It retries with backoff for up to
// the given duration.
//
// A rank that has been connected before retries for as long as the first rank may be alive. Time during which the
// network is down therefore does not count. If the first rank's whole machine has died, the launcher ends this rank.
func (f *finder) find(ctx context.Context, dial dialFunc, patience time.Duration, log *log.Logger) (conn net.Conn, host string, err error) {
	began, reported := time.Now(), false
	for pause := minDialPause; ; pause = min(pause*3/2, maxDialPause) {
		conn, host, err = dial(ctx)
		switch waited := time.Since(began); {
		case err == nil:
			f.found = true
			return conn, host, nil
		case errors.Is(err, errForeign):
			return nil, "", err
		case f.found && errors.Is(err, errNoInvitation) && !f.config.Task.Restarts:
			return nil, "", fmt.Errorf("the launch has ended while rank %d was disconnected; see the output of rank 0 for the result",
				f.config.Task.Rank)
		case f.found && isOutage(err):
			began = time.Now()
		case waited > patience && f.found:
			return nil, "", fmt.Errorf("rank 0 has probably been killed: it has refused connections from rank %d for %s. Start the same "+
				"command again to continue", f.config.Task.Rank, patience)
		case waited > patience:
			return nil, "", fmt.Errorf("rank %d could not connect to rank 0 within %s: %w", f.config.Task.Rank, patience, err)
		// The error suggests changing the settings. Do not print it if the same settings have already worked once.
		case waited > reportAfter && !reported && !f.found:
			log.Printf("rank %d is waiting for rank 0: %v", f.config.Task.Rank, err)
			reported = true
		}

		if err := ctxtime.Sleep(ctx, pause); err != nil {
			return nil, "", err
		}
	}
}

// isOutage reports whether an attempt to connect has failed without any answer from the other machine. Such a failure
// says nothing about the first rank, whereas a refusal suggests that its process is gone.
func isOutage(err error) bool {
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" {
		return !errors.Is(err, syscall.ECONNREFUSED)
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// dial makes one attempt to connect to the first rank. It rereads the invitation file each time, because the first rank
// may have replaced a stale one in the meantime.
func (f *finder) dial(ctx context.Context) (net.Conn, string, error) {
	invited, err := f.invitation()
	if err != nil {
		return nil, "", err
	}
	if invited.Secret != f.secret {
		if f.security, err = certify(f.scratch, invited.Secret); err != nil {
			return nil, "", err
		}
		f.secret = invited.Secret
	}
	config, err := secure.ClientTLS(f.security)
	if err != nil {
		return nil, "", err
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config()}).DialContext(ctx, "tcp", invited.Address)
	if _, wrongKey := errors.AsType[*tls.CertificateVerificationError](err); wrongKey {
		return nil, "", fmt.Errorf("the process at %s has the wrong certificate. Check that all ranks use the same %s and --address, "+
			"and that no other `lockstep run` uses that port (%w)", invited.Address, SecretVariable, err)
	}
	if err != nil {
		return nil, "", fmt.Errorf("%w. Give a reachable address of rank 0 with --address. If a firewall "+
			"blocks the port, choose other ports with --first-port", err)
	}
	host, _, _ := net.SplitHostPort(invited.Address) // Ignore the error, because dialing this address has succeeded.
	return conn, host, nil
}

// invitation returns the first rank's address and the launch's secret. They come from the user's settings if the user
// has provided a secret, and otherwise from the invitation file in the shared folder.
func (f *finder) invitation() (invited invitation, err error) {
	c := f.config
	if c.Secret != "" {
		host, port, _ := c.firstAddress() // Ignore the error, because Validate has already checked the address.
		return invitation{hostPort(host, port), c.Secret}, nil
	}

	// An NFS client caches the absence of a file for up to a minute. Opening the folder makes the client ask the server
	// again.
	if dir, err := os.Open(c.Dir); err == nil {
		_ = dir.Close()
	}
	file, err := os.Open(c.invitationPath())
	if errors.Is(err, fs.ErrNotExist) {
		return invited, fmt.Errorf("%w in %s. Check that all ranks run the same command and share that folder (--state-dir). Without a "+
			"shared folder, set --address and %s", errNoInvitation, c.Dir, SecretVariable)
	}
	if err != nil {
		return invited, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err == nil {
		err = checkOwner(c.Dir, info)
	}
	if err == nil {
		err = json.NewDecoder(file).Decode(&invited)
	}
	return invited, err
}
