// Package tenant fills the disk of a server or a cluster, and takes every way out of that. Tests use it both on disks
// in memory and on real file systems.
package tenant
