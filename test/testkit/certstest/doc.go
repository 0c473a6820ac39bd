// Package certstest gives a test a certificate authority, servers that show its certificates, and clients that trust
// it.
package certstest
