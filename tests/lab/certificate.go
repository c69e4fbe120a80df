package lab

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

// WriteCertificate writes a certificate that is its own authority, for all addresses that differ from one only in
// their last byte. It returns the names of its file and of that of its key.
func WriteCertificate(dir, ip string) (cert, key string, err error) {
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(0, 0, 7), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	for last := range 256 {
		template.IPAddresses = append(template.IPAddresses, append(net.ParseIP(ip).To4()[:3], byte(last)))
	}
	write := func(name, kind string, der []byte, err error) error {
		return errors.Join(err, os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	der, err := x509.CreateCertificate(rand.Reader, template, template, &own.PublicKey, own)
	if err := write(cert, "CERTIFICATE", der, err); err != nil {
		return "", "", err
	}
	der, err = x509.MarshalPKCS8PrivateKey(own)
	return cert, key, write(key, "PRIVATE KEY", der, err)
}

// SettingsForTLS writes a certificate, and returns the settings that make a node require TLS of its clients.
func SettingsForTLS(dir string) ([]string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	cert, key, err := WriteCertificate(dir, "127.0.0.1")
	return []string{"server.tls_cert=" + cert, "server.tls_key=" + key}, err
}

// DialTLS makes a whole handshake with such a node, whatever its address is.
func DialTLS(address string, within time.Duration) (net.Conn, error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: within}, Config: &tls.Config{InsecureSkipVerify: true}}
	return dialer.Dial("tcp", address)
}
