package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"ayder/aof"
	"ayder/internal/textfile"
)

// keys sign a request.
type keys struct{ id, secret, token string }

// keySource is where a bucket's keys come from. Its methods may be called concurrently.
type keySource interface {
	// get returns the keys for the next request. It blocks no longer than the watchdog allows.
	get(w *watchdog) (keys, error)
	// renewed tells whether there may be better keys than those which the store has just refused.
	renewed(w *watchdog, refused keys, expired bool) bool
}

// keySourceOf has no chain of fallbacks, which would end at a metadata service that nobody has asked for.
func keySourceOf(fsys aof.FS, l Location, e endpoint, transport http.RoundTripper) (keySource, error) {
	flag, variable := "--"+e.names.Keys, "AYDER_"+strings.ToUpper(e.names.Keys)
	switch {
	case l.CredentialsFile != "" && (l.InstanceRole || l.AccessKey != "" || l.SecretKey != ""):
		return nil, fmt.Errorf("%s-credentials-file goes with neither %[1]s-instance-role nor %s_ACCESS_KEY_ID and "+
			"its secret", flag, variable)
	case l.CredentialsFile != "":
		f := keyFile{fsys, l.CredentialsFile, cmp.Or(l.Profile, "default"), flag + "-profile", newWorkers()}
		_, err := f.read()
		return f, err
	case l.InstanceRole:
		return roleOf(l, e, transport), nil
	case l.AccessKey == "" || l.SecretKey == "":
		if e.names.Keys == "backup" { // only they default to the usual variables
			variable = "AWS"
		}
		return nil, fmt.Errorf("%s needs %s_ACCESS_KEY_ID and %[2]s_SECRET_ACCESS_KEY, %s-credentials-file, or "+
			"%[3]s-instance-role", l.URL, variable, flag)
	}
	k := keys{l.AccessKey, l.SecretKey, l.SessionToken}
	if strings.ContainsAny(k.id+k.token, "\r\n") {
		return nil, errors.New("the access key or the session token of the bucket has a line break")
	}
	return k, nil
}

func (k keys) get(*watchdog) (keys, error) { return k, nil }

func (keys) renewed(*watchdog, keys, bool) bool { return false }

// keyFile is a file in the format of ~/.aws/credentials. It is read for every request, which costs little beside the
// request, and notices every way of replacing it.
type keyFile struct {
	fs            aof.FS
	path, profile string
	profileFlag   string
	workers       workers
}

const keyFileBytesMax = 1 << 20

func (f keyFile) get(w *watchdog) (keys, error) {
	return await(f.workers, w, f.path, func() (keys, error) {
		k, err := f.read()
		if err != nil {
			return k, unavailable(err) // it was sound at the start, so it is probably being rewritten
		}
		return k, nil
	})
}

func (f keyFile) renewed(w *watchdog, refused keys, expired bool) bool {
	now, _ := f.get(w)
	return expired || now != refused
}

func (f keyFile) read() (keys, error) {
	text, err := aof.ReadUpTo(f.fs, f.path, keyFileBytesMax)
	if err != nil {
		return keys{}, fmt.Errorf("the file of credentials: %w", err)
	}
	k, err := parseKeys(text, f.profile)
	if errors.Is(err, errNoKeys) {
		err = fmt.Errorf("%w; %s chooses another", err, f.profileFlag)
	}
	if err != nil {
		return keys{}, fmt.Errorf("the file of credentials %s %w", f.path, err)
	}
	return k, nil
}

var errNoKeys = errors.New("needs aws_access_key_id and aws_secret_access_key")

// parseKeys reads a profile. Lines before the first one belong to "default", so a file of variables will do as well.
// Its errors end a sentence about the file, and quote nothing of it.
func parseKeys(text []byte, profile string) (k keys, err error) {
	if textfile.LooksWide(text) {
		return k, errors.New(textfile.WideAdvice)
	}
	fields := map[string]*string{
		"aws_access_key_id": &k.id, "aws_secret_access_key": &k.secret, "aws_session_token": &k.token,
	}
	section := "default"
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n", textfile.BOM, "").Replace(string(text))
	for i, line := range strings.Split(lines, "\n") {
		line = strings.TrimSpace(line)
		if header, ok := strings.CutPrefix(line, "["); ok {
			header, _, _ = strings.Cut(header, "]")
			section = unquote(strings.TrimPrefix(strings.TrimSpace(header), "profile "))
			continue
		}
		end := strings.IndexAny(line, "=:")
		if end < 0 || section != profile {
			continue
		}
		name := strings.ToLower(strings.TrimSpace(strings.TrimPrefix(line[:end], "export ")))
		switch field, value := fields[name], unquote(line[end+1:]); {
		case field == nil:
		case strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }):
			return keys{}, fmt.Errorf("has a character in line %d that cannot be part of %s", i+1, name)
		case *field != "" && *field != value:
			return keys{}, fmt.Errorf("has a second %s in line %d", name, i+1)
		default:
			*field = value
		}
	}
	if k.id == "" || k.secret == "" {
		return keys{}, fmt.Errorf("%w under [%s]", errNoKeys, profile)
	}
	return k, nil
}

// unquote returns a value without the quotes around it and the comment behind it.
func unquote(value string) string {
	value = strings.TrimSpace(value)
	for _, quote := range []string{`"`, "'"} {
		if rest, ok := strings.CutPrefix(value, quote); ok {
			value, _, _ = strings.Cut(rest, quote)
			return value
		}
	}
	for _, comment := range []string{" #", "\t#", " ;", "\t;"} {
		value, _, _ = strings.Cut(value, comment)
	}
	return strings.TrimSpace(value)
}

// role gets temporary keys from the platform: from its metadata service, or for a web identity from an STS server.
type role struct {
	cache   *credentials.Credentials
	workers workers
}

func roleOf(l Location, e endpoint, transport http.RoundTripper) role {
	iam := &credentials.IAM{Client: &http.Client{Transport: busyIsError{transport}}}
	if e.amazon {
		iam.Region = e.region
	}
	if l.WebIdentityFile != "" {
		iam.EKSIdentity.TokenFile, iam.Endpoint = l.WebIdentityFile, l.STSEndpoint
		if iam.Endpoint == "" && !e.amazon { // Amazon's keys would be of no use, and the token is not meant for it
			iam.Endpoint = e.String()
		}
	}
	return role{credentials.New(iam), newWorkers()}
}

func (r role) get(w *watchdog) (keys, error) {
	return await(r.workers, w, "the service that gives the role's credentials", func() (keys, error) {
		v, err := r.cache.GetWithContext(&credentials.CredContext{Context: w.ctx})
		if err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
			return keys{v.AccessKeyID, v.SecretAccessKey, v.SessionToken}, nil
		}
		r.cache.Expire()
		err = fmt.Errorf("cannot get the role's credentials: %w", cmp.Or(err, errors.New("the answer has none")))
		refusal, _ := errors.AsType[credentials.ErrorResponse](err)
		if transientCodes[refusal.STSError.Code] ||
			(errors.As(err, new(*url.Error)) && isTransientConnectionError(err)) {
			err = unavailable(err)
		}
		return keys{}, err
	})
}

func (r role) renewed(w *watchdog, _ keys, expired bool) bool {
	_, _ = await(r.workers, w, "", func() (bool, error) {
		r.cache.Expire() // waits while another call fetches keys
		return true, nil
	})
	return expired
}

// busyIsError turns a transient status into a failure to connect, because the library's errors have no status.
type busyIsError struct{ http.RoundTripper }

func (t busyIsError) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err == nil && isTransientStatus(response.StatusCode) {
		response.Body.Close()
		return nil, errors.New(response.Status)
	}
	return response, err
}
