package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Without TLS, a node on loopback can be reached by every user of its machine, who could then read the files of the
// node's user through jobs. Such nodes are therefore private by default: they serve only the user who started them.

// privateMarker is a file in the data directory of a node that is private by default. A directory that an earlier
// release has served to all users lacks it. It stays open, because several users may be sharing it on purpose.
const privateMarker = "private"

// PrivateByDefault reports whether the node with the given data directory should be private unless its flags say
// otherwise. It creates and marks the directory if no node has used it yet.
func PrivateByDefault(dir string) (bool, error) {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	if has(privateMarker) {
		return true, nil
	}
	if has("raft.db") || has("lock") { // Every coordinator creates the first file, and every worker the second.
		return false, nil
	}

	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, privateMarker), nil, 0o600)
	}
	if err != nil {
		return false, fmt.Errorf("data directory: %w", err)
	}
	return true, nil
}

// privacy holds the settings that keep the other users of this machine out of a node.
type privacy struct {
	private bool
	group   string // the group whose members are admitted too, or ""
	byToken bool   // whether to use a token even if the system reveals the users of connections
}

func (p *privacy) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&p.private, "private", false, "serve only your own user (default: on for a new node on loopback without TLS)")
	f.StringVar(&p.group, "private-group", "", "group whose members a private node serves too; needs Linux")
	f.BoolVar(&p.byToken, "private-token", false, "recognize your user by a token file, as on macOS and Windows")
	f.Lookup("private-token").Hidden = true
}

// applyDefault decides whether the node is private, unless --private has decided that. The argument exposed tells
// whether the node listens on loopback without TLS. If the caller has set p.private, the age of the data directory does
// not matter.
func (p *privacy) applyDefault(flags *pflag.FlagSet, dataDir string, exposed bool) error {
	if dataDir == "" { // The node itself reports the missing flag.
		return nil
	}
	// Mark a new directory in any case, so that the node is private if it is later started with other flags.
	byDefault, err := PrivateByDefault(dataDir)
	if !flags.Changed("private") {
		p.private = exposed && (p.private || byDefault)
	}
	return err
}

// listenIfPrivate returns the listener of a private node. For any other node it returns nil, which makes the node open
// its port itself, and it logs a warning if that port has no TLS.
func (p *privacy) listenIfPrivate(log *zap.Logger, address string, security secure.Config) (net.Listener, error) {
	if !p.private {
		if warning := secure.Exposure(security, address); warning != "" {
			log.Warn(warning)
		}
		return nil, nil
	}

	byToken := p.byToken || !localuser.Supported()
	switch {
	case !secure.Loopback(address):
		return nil, fmt.Errorf("--private requires a loopback address, but --listen is %s: "+
			"remove --private, or listen on 127.0.0.1", address)
	case byToken && p.group != "":
		return nil, errors.New("--private-group needs an operating system that can identify the user behind a local connection, such as Linux; share the cluster with `lockstep up --listen` instead")
	case byToken && security.Enabled():
		return nil, errors.New("on this system, --private cannot be combined with TLS, which already keeps other users out: leave out --private")
	}

	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, cmp.Or(localuser.PortError(address), fmt.Errorf("--listen %s: %w; is one of your nodes running there already?", address, err))
	}
	if !byToken {
		log.Info("serving only this user and any --private-group; `lockstep up --listen` starts a cluster that others can join")
		return localuser.ByOwner(l, p.group), nil
	}
	private, err := localuser.ByToken(l)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write the access token for --private: %w", err), l.Close())
	}
	log.Info("serving only this user; your commands find its token by themselves, and `lockstep ui -c ADDRESS` opens a coordinator's web UI")
	return private, nil
}
