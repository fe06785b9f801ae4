<?xml version="1.0"?><md:EntityDescriptor
    xmlns:md="urn:oasis:names:tc:SAML:2.0:metadata"
    entityID="https://idp.example.com/saml?a=1&amp;b=2" validUntil="2090-01-01T00:00:00.5Z">
  <md:IDPSSODescriptor protocolSupportEnumeration="urn:oasis:names:tc:SAML:2.0:protocol">
    <md:KeyDescriptor use="signing">
      <ds:KeyInfo xmlns:ds="http://www.w3.org/2000/09/xmldsig#">
        <ds:X509Data>
          <ds:X509Certificate>MIICvjCCAaYCARAwDQYJKoZIhvcNAQELBQAwJDEiMCAGA1UEAwwZY2VydGlmaWNh
dGUtMS5leGFtcGxlLmNvbTAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAw
MFowJDEiMCAGA1UEAwwZY2VydGlmaWNhdGUtMS5leGFtcGxlLmNvbTCCASIwDQYJ
KoZIhvcNAQEBBQADggEPADCCAQoCggEBAMOOhgEeM3Y7Mvpn86cOv6Hj+zehciU7
D3l1pPO2K/OhxoyfkdoWc5ZOXCBURunvG8tMFy+TxslAruYdGzXSXYjL179yupZH
S3Ewso8kxp14ZV6HyTusmvIyL37nJdgYno5u4kgUxCYNcE2YdLKtNALkI/Z5rMs1
S8ACNayW5xBrKqEX/M1ooIv9TncJb3yh1Y5GbOycw1J0LzGsppa2rjyk7C334P65
J337wFHkBN5EMk8/NAJ2qYDJqeUmeNnYeeoveZXW+oSn29grQI7ypsNOPKPJZJnr
KQujonPgB27LPEcAl/+HGSZ/cWveEegCgu5IGGyv/6/CqLUMLSKZvXkCAwEAATAN
BgkqhkiG9w0BAQsFAAOCAQEAuINt3O+smLDq5R4mPrrxOvQ7AUoecjKR1+1UxzhH
tZNPHcmf52CHUH8jlaLI4M3qY9ZFkdDIBnAO+KRETttDogUCRQHBIKlGjYzZIAeR
AumxMfV+R251BzLjcHUypMaqKU71TiSweflegw2J7v2I0kMluc39oPH7usl10XRd
A4n3ORbrYSYtH0LjVDby8TFwxU4wsm6HcordTSZjMNy9r59smHvfRuGKzrPbc/Ph
7svDnzeo/lqTom+XWW+IzecgUAR0We2Prw9tKW8FSQxg5RE0cCPhvgfXSa3jmipA
HAlnelx2dB5xWNs7nj5ZRYsRDztOjHnm/p46rPa+7EAZEQ==</ds:X509Certificate>
        </ds:X509Data>
      </ds:KeyInfo>
    </md:KeyDescriptor>
    <md:KeyDescriptor>
      <ds:KeyInfo xmlns:ds="http://www.w3.org/2000/09/xmldsig#">
        <ds:X509Data>
          <ds:X509Certificate>MIICwjCCAaoCARMwDQYJKoZIhvcNAQELBQAwJzElMCMGA1UEAwwcY2VydGlmaWNh
dGUtcGFzdC5leGFtcGxlLmNvbTAeFw0xMDAxMDEwMDAwMDBaFw0xMTAxMDEwMDAw
MDBaMCcxJTAjBgNVBAMMHGNlcnRpZmljYXRlLXBhc3QuZXhhbXBsZS5jb20wggEi
MA0GCSqGSIb3DQEBAQUAA4IBDwAwggEKAoIBAQDBHdKHRkJuzCrMUv0lLzSUt7qy
jwMKIRj/5LJj7DUHn69qLUuGBDVjkKpaAk9TDedFfXo0g1M7TF7ES4Wl+uPpOEs6
BxvwGlVkpuWSpFPnpwAraF5yiESgvPL2/Cxp6BIIQjVFAmRcvf59lv5q0UKDMMIl
sasX9tQLuMZxv+OLkVJISAC/niHOxzm1zm7slqSQ0bdWBBs7n97Kw28Na+gZepDX
4Vqi0vH6xDwIc+DfEAZQIqX4ie2ypxh0YyqJmW9zhisNh5DUIsdkN391vDdCH9KF
Cvr/Kvip59qhjYj/f6YbRlt2U5Jc9BOj0LAXF0KzJNqV/rjTonIue3Rpmux3AgMB
AAEwDQYJKoZIhvcNAQELBQADggEBACRYQBobv6znbCqs6CA7piI8ffysgyVxkaeE
PL3xI3Wy4yv07e/6PJKRxmHcB/NN7qwYC0oph8tlHmNKrO64w3hFTH/DWCRNThtP
/qqMruKGURoVTwHAM2AH57koBOrLN/Jv9NowNrxAJ6h0Dkr3I7gc78HyAoulNiJM
SRg9G99h4OJgn6yamyBdhm4a06/DTfJP0H9D+2e4ezcr1HiyfIMnFWNmv1p6dLmC
MmKU9adN+4fr5LmQ11neHF5GCF8Y/KnHFJ7LhLCtfBaOGgUV0yHP7YXyEG/1IImX
+eI0d7xtOCQF7fI0QsARxnSvLBcmYUhWai5nSPzlRtXJHwVjI0Q=</ds:X509Certificate>
        </ds:X509Data>
      </ds:KeyInfo>
    </md:KeyDescriptor>
    <md:KeyDescriptor use="signing">
      <ds:KeyInfo xmlns:ds="http://www.w3.org/2000/09/xmldsig#">
        <ds:X509Data>
          <ds:X509Certificate>MIICvjCCAaYCAREwDQYJKoZIhvcNAQELBQAwJDEiMCAGA1UEAwwZY2VydGlmaWNh
dGUtMi5leGFtcGxlLmNvbTAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAw
MFowJDEiMCAGA1UEAwwZY2VydGlmaWNhdGUtMi5leGFtcGxlLmNvbTCCASIwDQYJ
KoZIhvcNAQEBBQADggEPADCCAQoCggEBAMvhmdFmDmX8RDm8ORnPXaKJQ5UPcezn
A1Bpw58J6i3ZCda07QzAUB1QjWpmxg3dOBX01tLcaQQofzEYWPWzb69Qq6XRhXjo
A4JVb0QyJ3wjz680oAg6m/htTLaI5Ib78NNHaBMIgi/juCalKjkbGjF8H+FCnZS6
OGz9U21GPT36jUlpq1mr0TZlgYqF8eFg4GE+xcgX+HC3xjkywlfTDPU48RwniN4W
XpRjHRTSLtT4s9EdEF6+JCGq+/BvfDXX8bx1I09r6maX7Ncrg4bRh4S//hHrJ3iO
2wWusTL4CYLNJC6hKItrpgrIL5Dz4bYR4GzEok7LLfez5Z5Sh1W12AkCAwEAATAN
BgkqhkiG9w0BAQsFAAOCAQEAfFBhbBlCqlx1uAMshEoOu+cBNSJYzrv4OvB8ACm2
24kKv9d2Vt0mHzou8xOe/fQxdwyA/IlCvDRRixdkcmLpX4inM4g+QE+Rc69Sz3OJ
gyMQK+Q7lpOUf3D+V+jZnDwxzeWQ80pxwefPUL7BKeZu08W1fcSbwzFos4B5Zzdg
y4GL1xWtbC+LOGr5M/ZiAuHp8FpXOyyatYFC0Dn0zkuqINZ3ZWk8ghUMLV6LB2xt
if8Gto6E1aAnMdJNsFbx/hcDdq9DZ7bcl0j/ct8v4fL+ssLtr5tKup8m2zl7IZkY
46nJNoBDRUqX6cTOUzqvvAtmSv6mfN5Vb6bFxcegn5RgEw==</ds:X509Certificate>
        </ds:X509Data>
      </ds:KeyInfo>
    </md:KeyDescriptor>
    <md:SingleSignOnService
        Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST"
        Location="https://idp.example.com/sso"/>
  </md:IDPSSODescriptor>
  <md:Organization>
    <md:OrganizationName xml:lang="en">An &amp; Example</md:OrganizationName>
  </md:Organization>
</md:EntityDescriptor>
