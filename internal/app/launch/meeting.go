package launch

import (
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
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

const (
	// dialTimeout bounds one attempt to reach the first rank. An invitation from a launch that was killed may name a
	// machine that never answers.
	dialTimeout = 5 * time.Second
	// The pause between two attempts grows from minDialPause to maxDialPause.
	minDialPause = 20 * time.Millisecond
	maxDialPause = time.Second
)

// invitation tells the members where to find the first rank. The first rank writes it to the shared folder.
type invitation struct {
	Address string
	Secret  string
}

// launchID differs between launches that run at the same time, so that their ranks never mix.
func (c Config) launchID() string { return digestOf(c.Command, c.Task.Launch) }

func (c Config) invitationPath() string {
	return filepath.Join(c.Dir, fmt.Sprintf("%s%s-%d.invitation", filePrefix, c.launchID(), os.Getuid()))
}

// publish writes the invitation so that only this user can read it.
func (i invitation) publish(path string) error {
	// Some file systems, such as CIFS, ignore permissions. Try with an empty file before the secret is at stake.
	if err := atomicfile.WritePrivate(path, nil); err != nil {
		return err
	}
	if info, err := os.Stat(path); err == nil && othersCanRead(info) {
		return fmt.Errorf("other users can read every file in %s: name another shared folder with --state-dir, or use --address and %s", filepath.Dir(path), SecretVariable)
	}

	text, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.WritePrivate(path, text)
}

// finder connects a member to the first rank.
type finder struct {
	config  Config
	scratch string // for certificates

	secret   string // from which security was derived
	security secure.Config
	found    bool // whether an earlier call of find has succeeded
}

// find tries to connect until it succeeds or patience is used up. It returns the host of the first rank too.
func (f *finder) find(ctx context.Context, patience time.Duration, log *log.Logger) (conn net.Conn, host string, err error) {
	began, reported := time.Now(), false
	for pause := minDialPause; ; pause = min(pause*3/2, maxDialPause) {
		conn, host, err = f.dial(ctx)
		switch waited := time.Since(began); {
		case err == nil:
			f.found = true
			return conn, host, nil
		case errors.Is(err, errForeign):
			return nil, "", err
		case waited > patience:
			return nil, "", fmt.Errorf("rank %d has not reached the first rank within %s: %w", f.config.Task.Rank, patience, err)
		case waited > reportAfter && !reported && !f.found: // err blames the settings, so keep it back if they have worked
			log.Printf("rank %d is waiting for the first rank: %v", f.config.Task.Rank, err)
			reported = true
		}

		if err := ctxtime.Sleep(ctx, pause); err != nil {
			return nil, "", err
		}
	}
}

// dial makes one attempt. It reads the invitation anew, because the first rank may since have replaced an old one.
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
		return nil, "", fmt.Errorf("another launch answers at %s, or the ranks differ in %s or --address: %w", invited.Address, SecretVariable, err)
	}
	if err != nil {
		return nil, "", fmt.Errorf("%w; --address selects another of its addresses, and --first-port the ports that a firewall lets through", err)
	}
	host, _, _ := net.SplitHostPort(invited.Address) // dialing has checked it
	return conn, host, nil
}

// invitation returns the invitation that the user's settings stand for, or else reads it from the shared folder.
func (f *finder) invitation() (invited invitation, err error) {
	c := f.config
	if c.Secret != "" {
		host, port, _ := c.firstAddress() // Validate has checked it
		return invitation{hostPort(host, port), c.Secret}, nil
	}

	// An NFS client remembers for up to a minute that a file is missing. Opening the folder makes it ask again.
	if dir, err := os.Open(c.Dir); err == nil {
		_ = dir.Close() // nothing was written
	}
	file, err := os.Open(c.invitationPath())
	if errors.Is(err, fs.ErrNotExist) {
		return invited, fmt.Errorf("it has left no address in %s; all ranks need the same command and a folder that they share (--state-dir), or else --address and %s", c.Dir, SecretVariable)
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
