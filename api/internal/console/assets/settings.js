// Settings that the server gives the console before sign-in. In dev mode they include the token.

export const devToken = '';
