package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
)

// keys caches the parsed certificate, private key and CA certificates of a Config. The files are reread for every new
// connection, so replacing them takes effect without a restart.
type keys struct {
	conf Config

	mu   sync.Mutex // mu guards the fields below.
	text [3]string  // text holds the contents of the certificate, key and CA files, to detect changes.
	cert tls.Certificate
	pool *x509.CertPool
}

// open reads the files of c, which must select mutual TLS.
func (c Config) open() (*keys, error) {
	k := &keys{conf: c}
	return k, k.read()
}

// current returns the certificate and the trusted CAs for a new connection. If the files are inconsistent, for example
// because only one of them has been replaced so far, it returns the last valid values.
func (k *keys) current() (tls.Certificate, *x509.CertPool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_ = k.read()
	return k.cert, k.pool
}

// read reads the files, and parses them if they have changed.
func (k *keys) read() error {
	var text [3]string
	var errs []error
	for i, f := range []struct{ flag, path string }{{"--tls-cert", k.conf.Cert}, {"--tls-key", k.conf.Key}, {"--tls-ca", k.conf.CA}} {
		b, err := os.ReadFile(f.path)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.flag, err))
		}
		text[i] = string(b)
	}
	if len(errs) > 0 || slices.Equal(text[:], k.text[:]) {
		return errors.Join(errs...)
	}
	cert, err := tls.X509KeyPair([]byte(text[0]), []byte(text[1]))
	if err != nil {
		return fmt.Errorf("--tls-cert %s, --tls-key %s: %w", k.conf.Cert, k.conf.Key, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(text[2])) {
		return fmt.Errorf("--tls-ca %s: the file contains no certificate in PEM form", k.conf.CA)
	}
	k.text, k.cert, k.pool = text, cert, pool
	return nil
}
