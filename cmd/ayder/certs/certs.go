// Package certs is the command that creates the certificates with which a cluster's nodes authenticate each other.
//
//	ayder certs --dir DIR node1=10.0.0.1 node2=10.0.0.2,db2.example.org node3=[fd00::3] …
//
// Each argument is a node's id, as in AYDER_HA_NODES, and the names and addresses under which it is reached. DIR gets
// ca.crt, ca.key, and ID.crt and ID.key for each node. A node needs ca.crt and its own two files:
//
//	ayder serve --ha-tls --ha-tls-ca DIR/ca.crt --ha-tls-cert DIR/node1.crt --ha-tls-key DIR/node1.key …
//
// An existing CA in DIR is reused, so nodes can be added later; only --new-ca replaces it. Node certificates are
// replaced only with --renew, or with --keep if they expire within 30 days.
package certs

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"ayder/internal/authority"
	"ayder/internal/units"
)

// UsageError is a mistake in the command line.
type UsageError struct{ error }

// options are what the command line says.
type options struct {
	dir    string
	newCA  bool
	renew  bool
	keep   bool
	caDays int
	days   int
	from   string
	nodes  []authority.Node
}

const day = 24 * time.Hour

// Command declares its flags in f, and returns what runs it once they are parsed.
func Command(f *flag.FlagSet) func(nodes []string, stdout io.Writer) error {
	var o options
	f.StringVar(&o.dir, "dir", "", "directory for the certificates, created if missing")
	f.BoolVar(&o.newCA, "new-ca", false,
		"replace an existing CA; certificates it signed become invalid, and those of the given nodes are renewed")
	f.BoolVar(&o.renew, "renew", false, "replace existing node certificates and keys")
	f.BoolVar(&o.keep, "keep", false, "keep certificates that are valid for another 30 days, and replace the others")
	f.IntVar(&o.caDays, "ca-days", 3650, "validity of a new CA")
	f.IntVar(&o.days, "days", 825, "validity of the nodes' certificates")
	f.StringVar(&o.from, "from", "",
		"start of validity, in UTC unless it has a zone: "+units.TimeForms+"; default an hour ago")
	return func(nodes []string, stdout io.Writer) error {
		if err := o.parse(nodes); err != nil {
			return UsageError{err}
		}
		return o.make(stdout)
	}
}

func (o *options) parse(nodes []string) error {
	begin := time.Now().Add(-time.Hour)
	if o.from != "" {
		var ok bool
		if begin, _, ok = units.ParseTime(o.from, time.Now().UTC()); !ok {
			return fmt.Errorf("--from %s: want %s", o.from, units.TimeForms)
		}
	}
	if o.dir == "" || len(nodes) == 0 || o.days < 1 || o.caDays < 1 {
		return errors.New("want --dir DIR and nodes, as in --dir certs node1=10.0.0.1 node2=10.0.0.2; " +
			"validity must be at least one day")
	}
	for _, arg := range nodes {
		n, err := parseNode(arg)
		if err != nil {
			return err
		}
		n.From = begin
		n.Valid = time.Duration(o.days) * day
		n.Replace = o.renew || o.newCA || o.keep
		o.nodes = append(o.nodes, n)
	}
	return checkDistinct(o.nodes)
}

// parseNode reads id=host,host or a bare id.
func parseNode(arg string) (n authority.Node, err error) {
	id, hosts, has := strings.Cut(arg, "=")
	n.ID = id
	if has {
		n.Hosts = strings.Split(hosts, ",")
	}
	if err := n.Check(); err != nil {
		return n, fmt.Errorf("%s: %w", arg, err)
	}
	return n, nil
}

// checkDistinct finds an id that was given twice: the second certificate would replace the first.
func checkDistinct(nodes []authority.Node) error {
	seen := make(map[string]bool)
	for _, n := range nodes {
		id := strings.ToLower(n.ID)
		if seen[id] {
			return fmt.Errorf("node %s is given twice; write all its hosts as %s=HOST,HOST", n.ID, n.ID)
		}
		seen[id] = true
	}
	return nil
}

func (o *options) make(stdout io.Writer) error {
	a, created, err := o.authority()
	if err != nil {
		return err
	}
	verb := "using the CA"
	if created {
		verb = "created the CA"
	}
	fmt.Fprintf(stdout, "%s %q, %s\n", verb, a.Name(), authority.CAFile(o.dir))
	for _, n := range o.nodes {
		if o.keep && !o.renew && a.HasValidCertificate(n, time.Now().Add(30*day)) {
			fmt.Fprintf(stdout, "%s: %s is kept\n", n.ID, authority.CertFile(o.dir, n.ID))
			continue
		}
		expires, err := a.Issue(n)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w; --renew replaces it", err)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(stdout, "%s: %s, valid until %s\n",
			n.ID, authority.CertFile(o.dir, n.ID), expires.Format(time.DateOnly))
	}
	return nil
}

func (o *options) authority() (a *authority.Authority, created bool, err error) {
	valid := time.Duration(o.caDays) * day
	if o.newCA {
		a, err = authority.Create(o.dir, valid, true)
		return a, true, err
	}
	a, created, err = authority.OpenOrCreate(o.dir, valid)
	if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EROFS) {
		err = fmt.Errorf("%w; --new-ca replaces it", err)
	}
	return a, created, err
}
