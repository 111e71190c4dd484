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

// ErrRevoked means that the peer presented a revoked certificate. Drop the connection.
var ErrRevoked = errors.New("certificate revoked")

// Revocation invalidates the certificates of one user or machine. It matches by name and issue time rather than by
// serial number. Renewal overwrites the certificate files, so no list of serial numbers exists.
type Revocation struct {
	Name string    `json:"name"` // Name is the common name of the revoked certificates.
	At   time.Time `json:"at"`   // At is the time of the revocation. Certificates issued after it are valid.
	// KeepSerial, if not empty, is the hexadecimal serial number of one certificate that stays valid.
	KeepSerial string `json:"keep_serial,omitempty"`
}

// Serial returns the serial number of a certificate in hex.
func Serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }

// Covers reports whether r revokes the certificate.
func (r Revocation) Covers(c *x509.Certificate) bool {
	return c.Subject.CommonName == r.Name && !IssuedAt(c).After(r.At) && Serial(c) != r.KeepSerial
}

// RevocationList is a node's copy of the cluster's certificate revocations. It is saved in a file, so that it can be
// enforced from process start, before a leader is available. A nil list revokes nothing.
type RevocationList struct {
	path string
	// saving serializes writes to the file. It is separate from mu, so that handshakes never wait for the disk.
	saving sync.Mutex

	mu     sync.Mutex // mu guards the fields below.
	byName map[string]Revocation
	conns  map[*peerConn]struct{}
}

// peerConn describes an open connection that must be closed if its peer is revoked. It holds the raw connection
// underneath TLS, and the peer's certificate.
type peerConn struct {
	raw  net.Conn
	cert *x509.Certificate
}

const revokedFile = "revoked.json"

// ForgetRevocations deletes the saved revocation list from a node's data directory. It is called after the node has
// joined a cluster, because that cluster sends its own list.
func ForgetRevocations(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, revokedFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// OpenRevocations loads the revocation list from a node's data directory, and attaches it to c. All TLS configurations
// and gRPC credentials created from c afterwards enforce the list. In plain mode it returns a nil list.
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
		return nil, fmt.Errorf("cannot read the list of revoked certificates: %w; delete %s to get them from the cluster again", err, l.path)
	}
	if l.byName == nil {
		l.byName = map[string]Revocation{}
	}
	c.revoked = l
	return l, nil
}

// Add merges revocations into the list, saves it, and closes any connections whose peer is now revoked. Only the latest
// revocation of each name is kept. If saving fails, the revocations are still enforced.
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

// verify adapts Check to the signature of tls.Config.VerifyPeerCertificate.
func (l *RevocationList) verify(_ [][]byte, chains [][]*x509.Certificate) error {
	return l.Check(chains)
}

// Watch arranges for a connection to be closed if the peer's certificate is revoked later. The TLS handshake must be
// complete.
func (l *RevocationList) Watch(conn *tls.Conn) {
	watch(l, conn, conn.NetConn(), conn.ConnectionState())
}

// watch registers a raw connection to be closed if its peer is revoked. The registration is dropped when the TLS
// connection on top of the raw one is garbage collected. Wrapping Close would not work, because gRPC may close either
// of the two connections.
func watch[Conn any](l *RevocationList, secured *Conn, raw net.Conn, state tls.ConnectionState) {
	if l == nil || len(state.PeerCertificates) == 0 {
		return
	}
	c := &peerConn{raw, state.PeerCertificates[0]}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.coversLocked(c.cert) { // The certificate was revoked after the handshake checked it.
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
