// Runs the WebAuthn ceremony of a form with `data-passkey`, then submits the response.
"use strict";

(() => {
  // ES256, EdDSA and RS256.
  const ALGORITHMS = [-7, -8, -257];

  const form = document.querySelector("[data-passkey]");
  const isIpAddress = /^([\d.]+|\[.*\])$/.test(location.hostname);
  if (!form || !window.PublicKeyCredential || isIpAddress) return;

  const utf8 = (text) => new TextEncoder().encode(text);
  const decode = (text) =>
    Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));
  const encode = (buffer) =>
    btoa(String.fromCharCode(...new Uint8Array(buffer)))
      .replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

  const challenge = utf8(form.dataset.challenge);
  const transports = (form.dataset.transports ?? "").split(" ");
  const registered = form.dataset.credentials.split(" ").filter(Boolean)
    .map((id, at) => ({
      type: "public-key",
      id: decode(id),
      transports: transports[at] ? transports[at].split(",") : undefined,
    }));

  async function create() {
    const name = form.dataset.userName;
    const { id, response } = await navigator.credentials.create({
      publicKey: {
        challenge,
        rp: { name: "Writ" },
        user: { id: utf8(form.dataset.userId), name, displayName: name },
        pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: "public-key", alg })),
        excludeCredentials: registered,
        authenticatorSelection: { residentKey: "preferred" },
      },
    });
    return {
      id,
      client_data: encode(response.clientDataJSON),
      authenticator_data: encode(response.getAuthenticatorData()),
      public_key: encode(response.getPublicKey()),
      algorithm: response.getPublicKeyAlgorithm(),
      transports: response.getTransports?.() ?? [],
    };
  }

  async function get() {
    const { id, response } = await navigator.credentials.get({
      publicKey: { challenge, allowCredentials: registered },
    });
    return {
      id,
      client_data: encode(response.clientDataJSON),
      authenticator_data: encode(response.authenticatorData),
      signature: encode(response.signature),
    };
  }

  const problem = form.querySelector("[data-problem]");
  const button = form.querySelector("button");
  problem.hidden = true;
  button.disabled = false;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    button.disabled = true;
    try {
      form.elements.passkey.value = JSON.stringify(await { create, get }[form.dataset.passkey]());
      form.submit();
    } catch (error) {
      problem.textContent = `The browser did not provide a passkey. ${error.message}`;
      problem.hidden = false;
      button.disabled = false;
    }
  });
})();
