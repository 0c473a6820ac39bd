package clients

import (
	"testing"

	"ayder/test/testkit"
)

// The other tests use the packed file. This repository has only what npm reads, as it is in the working tree.
func TestNpmInstallsFromAGitURL(t *testing.T) {
	begin(t)
	testkit.Must(t, shell(`mkdir -p from-git/repository from-git/app
		cd from-git/repository
		git -C "$AYDER_SRC" ls-files .gitignore package.json clients/typescript | tar -C "$AYDER_SRC" -cT - | tar -x
		git init -q
		git add .
		git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test
		AYDER_URL=file://$PWD
		cd ../app
		echo {} >package.json
		export npm_config_offline=true npm_config_audit=false npm_config_update_notifier=false
		`+blocks("clients/typescript/README.md", "sh")[0]+`
		echo 'import { Client } from "ayder"; new Client("localhost").batches("t", "g").commit();' >main.mts
		"$AYDER_SRC/clients/typescript/node_modules/.bin/tsc" --strict --module nodenext main.mts
		node main.mjs
		version() { node -p "require('./node_modules/ayder/$1').version"; }
		test "$(version package.json)" = "$(version clients/typescript/package.json)"`))
}
