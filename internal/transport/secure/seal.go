package secure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
)

// SealingKey returns a cipher with random nonces that only the owners of the authority in dir can derive.
// If dir is "" or has no authority, anybody can, and secret is false.
func SealingKey(dir string) (key cipher.AEAD, secret bool) {
	var private []byte
	if dir != "" {
		if a, err := OpenAuthority(dir); err == nil {
			private, _ = x509.MarshalPKCS8PrivateKey(a.key) // it stays empty then
		}
	}
	// These fail only for other sizes.
	derived, _ := hkdf.Key(sha256.New, private, nil, "lockstep memos", 32)
	block, _ := aes.NewCipher(derived)
	key, _ = cipher.NewGCMWithRandomNonce(block)
	return key, len(private) > 0
}
