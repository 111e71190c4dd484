package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// ErrRevoked means that the other side has shown a revoked certificate: drop the connection.
var ErrRevoked = errors.New("certificate revoked")

// Revocation makes the certificates of one user or machine invalid. It goes by name and time
// because renewal overwrites the files, so nobody has a list of the serial numbers.
type Revocation struct {
	Name string    `json:"name"` // the common name
	At   time.Time `json:"at"`   // certificates that were issued later are valid
	// KeepSerial is the Serial of a certificate that stays valid; it may be empty.
	KeepSerial string `json:"keep_serial,omitempty"`
}

// Serial returns the serial number of a certificate in hex.
func Serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }

// Covers reports whether r revokes the certificate.
func (r Revocation) Covers(c *x509.Certificate) bool {
	return c.Subject.CommonName == r.Name && !IssuedAt(c).After(r.At) && Serial(c) != r.KeepSerial
}

// RevocationList is a node's copy of the cluster's revocations. It is kept in a file, so that it
// holds from the start of the process, before there is a leader. A nil list revokes nothing.
type RevocationList struct {
	path   string
	saving sync.Mutex // orders writes, for which handshakes must not wait

	mu     sync.Mutex // guards what follows
	byName map[string]Revocation
	conns  map[*peerConn]struct{}
}

// peerConn is the connection beneath TLS, with the certificate of the other side.
type peerConn struct {
	raw  net.Conn
	cert *x509.Certificate
}

const revokedFile = "revoked.json"

// ForgetRevocations removes the list from the data directory of a node that has joined a cluster, which sends its own.
func ForgetRevocations(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, revokedFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// OpenRevocations reads the list in a node's data directory, and makes all TLS configurations and
// gRPC credentials that are later made from c enforce it. In plain mode the list is nil.
func OpenRevocations(c *Config, dataDir string) (*RevocationList, error) {
	if !c.Enabled() {
		return nil, nil
	}
	l := &RevocationList{path: filepath.Join(dataDir, revokedFile), conns: map[*peerConn]struct{}{}}
	text, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(text, &l.byName)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the revoked certificates: %w; delete %s to get them from the cluster again", err, l.path)
	}
	if l.byName == nil {
		l.byName = map[string]Revocation{}
	}
	c.revoked = l
	return l, nil
}

// Add merges revocations into the list, and closes the connections that they cover. The latest
// revocation of each name counts. After an error they are enforced, but not saved.
func (l *RevocationList) Add(revocations []Revocation) error {
	if l == nil || !l.enforce(revocations) {
		return nil
	}
	l.saving.Lock()
	defer l.saving.Unlock()
	l.mu.Lock()
	all := maps.Clone(l.byName)
	l.mu.Unlock()
	return atomicfile.Write(l.path, func(w io.Writer) error { return json.NewEncoder(w).Encode(all) })
}

func (l *RevocationList) enforce(revocations []Revocation) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range revocations {
		if r.At.After(l.byName[r.Name].At) {
			l.byName[r.Name], changed = r, true
		}
	}
	if !changed {
		return false
	}
	for c := range l.conns {
		if l.coversLocked(c.cert) {
			c.raw.Close()
		}
	}
	return true
}

func (l *RevocationList) coversLocked(c *x509.Certificate) bool {
	r, ok := l.byName[c.Subject.CommonName]
	return ok && r.Covers(c)
}

// Check returns ErrRevoked if the verified certificate of a peer is revoked.
func (l *RevocationList) Check(chains [][]*x509.Certificate) error {
	if l == nil || len(chains) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := chains[0][0]; l.coversLocked(c) {
		return fmt.Errorf("%w: %s, serial number %s", ErrRevoked, c.Subject.CommonName, Serial(c))
	}
	return nil
}

// verify is Check as tls.Config.VerifyPeerCertificate.
func (l *RevocationList) verify(_ [][]byte, chains [][]*x509.Certificate) error {
	return l.Check(chains)
}

// Watch closes a connection, whose handshake is done, when the peer's certificate is revoked.
func (l *RevocationList) Watch(conn *tls.Conn) {
	watch(l, conn, conn.NetConn(), conn.ConnectionState())
}

// watch remembers raw until secured, the connection above it, is garbage. Wrapping Close would not
// do, because gRPC closes either of the two.
func watch[Conn any](l *RevocationList, secured *Conn, raw net.Conn, state tls.ConnectionState) {
	if l == nil || len(state.PeerCertificates) == 0 {
		return
	}
	c := &peerConn{raw, state.PeerCertificates[0]}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.coversLocked(c.cert) { // since the handshake
		raw.Close()
		return
	}
	l.conns[c] = struct{}{}
	runtime.AddCleanup(secured, l.forget, c)
}

func (l *RevocationList) forget(c *peerConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}
