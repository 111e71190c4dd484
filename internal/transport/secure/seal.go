package secure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
)

// SealingKey derives an AES-GCM cipher with random nonces from the private key of the CA in dir. Only holders of that
// key can derive the same cipher. If dir is empty or holds no CA, SealingKey returns a cipher that anybody can derive,
// and secret is false.
func SealingKey(dir string) (key cipher.AEAD, secret bool) {
	var private []byte
	if dir != "" {
		if a, err := OpenAuthority(dir); err == nil {
			// Ignore the error: the private key then stays empty, and SealingKey reports that the cipher is not secret.
			private, _ = x509.MarshalPKCS8PrivateKey(a.key)
		}
	}
	// These calls fail only for invalid key sizes, and the size here is fixed.
	derived, _ := hkdf.Key(sha256.New, private, nil, "lockstep memos", 32)
	block, _ := aes.NewCipher(derived)
	key, _ = cipher.NewGCMWithRandomNonce(block)
	return key, len(private) > 0
}
