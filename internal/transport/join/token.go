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

// The text of a token is lks_KIND_ID_AUTHORITY_SECRET, whose last three parts are lower-case base32.
const (
	tokenPrefix  = "lks_"
	idLength     = 8
	secretLength = 26 // 130 bits, as has the fingerprint of the authority
)

// maxTokenFile is the number of bytes that ReadToken reads of a file.
const maxTokenFile = 4096

// Token lets its owner join a cluster. Printing it shows only its ID; Text reveals it.
type Token struct {
	// Worker is true for a token of workers, and false for that of a user.
	Worker bool
	// ID names the token in lists and logs.
	ID string
	// Authority is the secure.Fingerprint of the cluster's authority.
	Authority string

	secret string
}

// NewToken returns a random token. Its Authority must be set before it is used.
func NewToken(worker bool) Token {
	return Token{Worker: worker, ID: strings.ToLower(rand.Text()[:idLength]), secret: strings.ToLower(rand.Text()[:secretLength])}
}

// ParseToken is the inverse of Text; it ignores space around the token. Errors do not quote the text.
func ParseToken(text string) (Token, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok {
		return Token{}, errors.New("this is not a token, which begins with " + tokenPrefix + ": `lockstep token create` prints one")
	}
	p := strings.Split(rest, "_")
	if len(p) != 4 || p[0] != Kind(true) && p[0] != Kind(false) || !ValidID(p[1]) || !base32Of(secretLength, p[2]) || !base32Of(secretLength, p[3]) {
		return Token{}, errors.New("the token is incomplete or damaged: copy all of it again")
	}
	return Token{Worker: p[0] == Kind(true), ID: p[1], Authority: p[2], secret: p[3]}, nil
}

// ReadToken returns the token that value is, or the one in the file that it names.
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
	if err != nil { // without the path, which may be most of a token
		return Token{}, fmt.Errorf("expected a token, which begins with %s, or a file that has one (%w)", tokenPrefix, errors.Unwrap(err))
	}
	return ParseToken(string(text))
}

// ValidID reports whether id has the form of the ID of a token.
func ValidID(id string) bool { return base32Of(idLength, id) }

func base32Of(length int, s string) bool {
	return len(s) == length && !strings.ContainsFunc(s, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '2' || r > '7') })
}

// Kind returns the word for a worker or a user.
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

// Hash returns what the cluster keeps of the token's secret.
func (t Token) Hash() string { return HashSecret(t.secret) }

// HashSecret returns the SHA-256 of a secret in hex. Secrets are random, so they need no salt.
func HashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// Redact hides the tokens in a message, such as one that quotes a token in the wrong place.
func Redact(message string) string {
	return regexp.MustCompile(`(?i)(lks_(?:worker|user)_)\w+`).ReplaceAllString(message, "${1}…")
}

// MaxName is the largest number of bytes in the name of a worker or user.
const MaxName = 63

// ValidName reports whether a worker or user that joins may have this name.
func ValidName(name string) bool {
	return name != "" && name == CleanName(name) && !strings.HasPrefix(name, tokenPrefix)
}

// WorkerName returns a valid name that resembles wish, which may be any host name: büro-pc becomes buro-pc.
func WorkerName(wish string) string {
	name := CleanName(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) { // an accent
			return -1
		}
		return r
	}, norm.NFD.String(wish)))
	if !ValidName(name) {
		return "worker"
	}
	return name
}

// CleanName returns name without the characters that names may not have.
func CleanName(name string) string {
	name = strings.TrimLeft(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("._@", r) {
			return r
		}
		return '-'
	}, name), "-._@")
	return name[:min(len(name), MaxName)]
}
