package join

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// A token has the form lks_KIND_ID_AUTHORITY_SECRET. Its last three parts are in lower-case base32.
const (
	tokenPrefix  = "lks_"
	idLength     = 8
	secretLength = 26 // 26 base32 characters hold 130 bits. The CA's fingerprint has the same length.
)

// maxTokenFile is the maximum number of bytes that ReadToken reads from a file.
const maxTokenFile = 4096

// Token is a credential with which a worker or user joins a cluster. Printing a Token shows only its ID. Use Text to
// get the full token with its secret.
type Token struct {
	// Worker is true if the token is for workers, and false if it is for a user.
	Worker bool
	// ID identifies the token in listings and logs.
	ID string
	// Authority is the fingerprint of the cluster's certificate authority (see [secure.Fingerprint]).
	Authority string

	secret string
}

// NewToken returns a random token. Its Authority must be set before it is used.
func NewToken(worker bool) Token {
	return Token{Worker: worker, ID: strings.ToLower(rand.Text()[:idLength]), secret: strings.ToLower(rand.Text()[:secretLength])}
}

// ParseToken parses the output of [Token.Text], ignoring surrounding white space. Its errors never quote the text,
// which may contain a secret.
func ParseToken(text string) (Token, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok {
		return Token{}, errors.New("this is not a token: a token begins with " + tokenPrefix + ", and `lockstep token create` prints one")
	}
	p := strings.Split(rest, "_")
	if len(p) != 4 || p[0] != Kind(true) && p[0] != Kind(false) || !ValidID(p[1]) || !base32Of(secretLength, p[2]) || !base32Of(secretLength, p[3]) {
		return Token{}, errors.New("the token is incomplete or damaged: copy all of it again")
	}
	return Token{Worker: p[0] == Kind(true), ID: p[1], Authority: p[2], secret: p[3]}, nil
}

// ReadToken parses its argument as a join token if it looks like one. Otherwise it treats the argument as the path of a
// file that contains the token.
func ReadToken(value string) (Token, error) {
	if bare := strings.Trim(strings.TrimSpace(value), `"'“”‘’`); strings.HasPrefix(bare, tokenPrefix) {
		return ParseToken(bare)
	}
	var text []byte
	f, err := os.Open(value)
	if err == nil {
		defer f.Close()
		text, err = io.ReadAll(io.LimitReader(f, maxTokenFile))
	}
	if err != nil { // Leave the path out of the error, because it may be a mistyped token.
		return Token{}, fmt.Errorf("expected a token, which begins with %s, or the path of a file that contains one (%w)", tokenPrefix, errors.Unwrap(err))
	}
	return ParseToken(string(text))
}

// ValidID reports whether id is a well-formed token ID.
func ValidID(id string) bool { return base32Of(idLength, id) }

func base32Of(length int, s string) bool {
	return len(s) == length && !strings.ContainsFunc(s, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '2' || r > '7') })
}

// Kind returns "worker" or "user".
func Kind(worker bool) string {
	if worker {
		return "worker"
	}
	return "user"
}

// Text returns the whole token, with its secret.
func (t Token) Text() string {
	return tokenPrefix + strings.Join([]string{Kind(t.Worker), t.ID, t.Authority, t.secret}, "_")
}

// Format implements fmt.Formatter, so that no verb prints the secret.
func (t Token) Format(f fmt.State, _ rune) { fmt.Fprint(f, "token ", t.ID) }

// Hash returns the hash of the token's secret. The cluster stores only this hash.
func (t Token) Hash() string { return HashSecret(t.secret) }

// HashSecret returns the SHA-256 of a secret in hex. Secrets are random, so they need no salt.
func HashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// Redact masks any tokens in a message, for example in an error that quotes a token passed as the wrong argument.
func Redact(message string) string {
	return regexp.MustCompile(`(?i)(lks_(?:worker|user)_)\w+`).ReplaceAllString(message, "${1}…")
}

// MaxName is the maximum length of a worker's or user's name, in bytes.
const MaxName = 63

// ValidName reports whether name is allowed for a worker or user that joins a cluster.
func ValidName(name string) bool {
	return name != "" && name == CleanName(name) && !strings.HasPrefix(name, tokenPrefix)
}

// WorkerName converts any host name to a similar valid worker name. For example, büro-pc becomes buro-pc.
func WorkerName(wish string) string {
	name := CleanName(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) { // Drop accents, which Unicode normalization has split off as combining marks.
			return -1
		}
		return r
	}, norm.NFD.String(wish)))
	if !ValidName(name) {
		return "worker"
	}
	return name
}

// CleanName replaces each character that is not allowed in a name with a hyphen. It also removes leading punctuation
// and truncates the result to MaxName bytes.
func CleanName(name string) string {
	name = strings.TrimLeft(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("._@", r) {
			return r
		}
		return '-'
	}, name), "-._@")
	return name[:min(len(name), MaxName)]
}
