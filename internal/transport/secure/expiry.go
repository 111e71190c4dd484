package secure

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"time"
)

const (
	// expiryNotice is how long before a certificate expires the warnings about it begin.
	expiryNotice = 30 * 24 * time.Hour
	// warnInterval is how often an unchanged warning about a certificate is repeated.
	warnInterval = 12 * time.Hour
	// checkInterval is how often a process checks that its certificate files are still usable.
	checkInterval = time.Minute
)

// Unusable is a sentinel expiry time for certificate files that cannot be loaded, for example because the certificate
// was replaced but not its key. A running process keeps using its previous certificate, but would fail to restart.
var Unusable = time.Unix(0, 0)

// Ends returns the expiry time of this process's certificate. It rereads the files, because they may have been
// replaced. It returns the zero time in plain mode, and Unusable if the files cannot be loaded.
func (c Config) Ends() time.Time {
	ends, err := c.ends()
	if err != nil {
		return Unusable
	}
	return ends
}

func (c Config) ends() (time.Time, error) {
	if !c.Enabled() {
		return time.Time{}, nil
	}
	k, err := c.open()
	if err != nil {
		return time.Time{}, err
	}
	return k.cert.Leaf.NotAfter, nil
}

// ReadCertificate reads the first certificate of a file.
func ReadCertificate(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s contains no certificate in PEM form", path)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return cert, nil
}

// ExpiryWarning returns a phrase such as "ends in 3 days, on 2030-01-02" if a certificate with the given expiry time
// needs renewal. Otherwise it returns "".
func ExpiryWarning(ends, now time.Time) string {
	left := ends.Sub(now)
	switch {
	case ends.IsZero() || left > expiryNotice:
		return ""
	case ends.Equal(Unusable):
		return "cannot be used"
	case left < 0:
		return "ended on " + ends.Format(time.DateOnly)
	}
	return fmt.Sprintf("ends in %d days, on %s", int(left.Hours()/24), ends.Format(time.DateOnly))
}

// Announce monitors this process's certificate until ctx ends. It calls warn if the certificate is about to expire or
// its files cannot be loaded. The warning comes immediately, whenever the problem changes, and otherwise twice a day.
func (c Config) Announce(ctx context.Context, warn func(problem string)) {
	look := time.NewTicker(checkInterval)
	defer look.Stop()
	var lastProblem string
	var at time.Time
	for c.Enabled() {
		if problem := c.problem(time.Now()); problem != lastProblem || time.Since(at) >= warnInterval {
			lastProblem, at = problem, time.Now()
			if problem != "" {
				warn(problem)
			}
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// problem describes what is wrong with the certificate and how to fix it. It returns "" if nothing is wrong.
func (c Config) problem(now time.Time) string {
	ends, err := c.ends()
	if err != nil {
		return fmt.Sprintf("the certificate's files cannot be used, so this process keeps using the previous certificate until it restarts. Check that --tls-cert and --tls-key belong together and that this process can read them: %v", err)
	}
	if warning := ExpiryWarning(ends, now); warning != "" {
		if cert, err := ReadCertificate(c.Cert); err == nil && Renews(cert) {
			return "the certificate " + warning + ", and no coordinator has renewed it: start the coordinators with --authority"
		}
		return "the certificate " + warning + ": create a new one with `lockstep certs` and replace the files; no restart is needed"
	}
	return ""
}

// CheckClocks is the advice for a certificate that is not valid according to the local clock.
const CheckClocks = "check the clocks of this machine and of the coordinator"
