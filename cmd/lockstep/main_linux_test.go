package main

import (
	"crypto/x509"
	"os"
	"testing"
)

// The container image has no certificate files, but S3 and HTTPS must work there.
func TestRootCertificatesAreBuiltIn(t *testing.T) {
	t.Setenv("SSL_CERT_FILE", os.DevNull)
	t.Setenv("SSL_CERT_DIR", t.TempDir())
	if roots, err := x509.SystemCertPool(); err != nil || roots.Equal(x509.NewCertPool()) {
		t.Errorf("no root certificates: %v", err)
	}
}
