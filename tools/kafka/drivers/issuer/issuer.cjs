// An OpenID provider on loopback, for the client credentials grant: issuer.cjs PORT SECONDS.
// Its access tokens last that many seconds. POST /rotate makes a new signing key, and keeps only the one before.
const { generateKeyPairSync } = require("node:crypto");
const { createServer } = require("node:http");
const { pathToFileURL } = require("node:url");

const [port, seconds] = process.argv.slice(2).map(Number);

async function main() {
  const { default: Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  let keys = [];
  let serve;

  function rotate() {
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    keys = [privateKey.export({ format: "jwk" }), ...keys.slice(0, 1)];
    const provider = new Provider(`http://127.0.0.1:${port}`, {
      jwks: { keys },
      clients: ["http", "java", "librdkafka"].map((id) => ({
        client_id: id,
        client_secret: "secret",
        grant_types: ["client_credentials"],
        redirect_uris: [],
        response_types: [],
      })),
      ttl: { ClientCredentials: seconds },
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          defaultResource: () => "urn:ayder",
          getResourceServerInfo: () => ({ scope: "", audience: "ayder", accessTokenFormat: "jwt" }),
        },
      },
    });
    serve = provider.callback();
  }

  rotate();
  const server = createServer((request, response) => {
    if (request.url === "/rotate") {
      rotate();
      response.end();
    } else {
      serve(request, response);
    }
  });
  server.keepAliveTimeout = 0; // Making a key can take longer, and a request would meet a closing connection.
  server.listen(port, "127.0.0.1");
}

main();
